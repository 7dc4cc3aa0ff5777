"""Collects sanitizer reports in files, because a test may discard the standard error of its servers."""

from __future__ import annotations

import re
from pathlib import Path

OPTIONS = {
    "ASAN_OPTIONS": "allocator_may_return_null=1:detect_stack_use_after_return=1:quarantine_size_mb=16"
                    ":malloc_context_size=12:verify_asan_link_order=0",
    # With gcc and the address sanitizer, only the summary goes to log_path.
    "UBSAN_OPTIONS": "print_stacktrace=1:print_summary=1",
    "TSAN_OPTIONS": "allocator_may_return_null=1:second_deadlock_stack=1:allow_addr2line=1",
}
# Some tests make an allocation fail on purpose.
EXPECTED_WARNING = re.compile(r".*WARNING: .*Sanitizer failed to allocate .*\n?")


def environment(directory: Path) -> dict[str, str]:
    """Returns the variables that send all reports to the directory."""
    return {name: f"log_path='{directory}/report':{options}" for name, options in OPTIONS.items()}


def reports(directory: Path) -> list[str]:
    """Returns the errors that have been reported, one text for each process."""
    texts = (EXPECTED_WARNING.sub("", path.read_text(errors="replace")) for path in sorted(directory.glob("report.*")))
    return [text for text in texts if text]
