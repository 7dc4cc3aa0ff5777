# shellcheck shell=bash
# For the scripts that utils/package-test runs inside its machines. The first failure ends a script.
set -eEuo pipefail
trap 'echo "FAILED: ${BASH_SOURCE[0]}, line $LINENO: $BASH_COMMAND" >&2' ERR
export DEBIAN_FRONTEND=noninteractive

step() {
    echo "  $1"
}

# EXPECTED COMMAND...
prints() {
    local expected=$1 found
    shift
    found=$("$@" 2>&1) || true
    [[ $found = "$expected" ]] || { printf 'FAILED: %s\nexpected: %s\nfound: %s\n' "$*" "$expected" "$found" >&2 && false; }
}

# EXPECTED COMMAND...
comes_to_print() {
    local tries
    for ((tries = 0; tries < 600; tries++)); do
        ! prints "$@" 2>/dev/null || return 0
        sleep 0.1
    done
    prints "$@"
}

# COMMAND...: its output is in /tmp/output afterwards. It gets no answer to a question.
quietly() {
    "$@" >/tmp/output 2>&1 </dev/null || { cat /tmp/output >&2 && false; }
}
