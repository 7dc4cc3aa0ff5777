# Each folder at the top of src/ is one library. A layer lists its files in its sources.am, and each test
# program is one line in a tests.am. Paths are relative to this file, everywhere.

AM_CFLAGS = $(TARN_CFLAGS) $(JEMALLOC_CFLAGS) $(LZ4_CFLAGS) $(PCRE2_CFLAGS) $(UTF8PROC_CFLAGS) $(CRYPTO_CFLAGS) $(LUA_CFLAGS) $(CHECK_CFLAGS) $(HIREDIS_CFLAGS)
AM_CPPFLAGS = -I$(top_srcdir)/src -I$(top_srcdir)
AM_LDFLAGS = -Wl,--as-needed

bin_PROGRAMS =
EXTRA_DIST =
CLEANFILES =

# In the linker's order: each library before the libraries that it uses. A program that is not a test names
# what it is linked with: tarn_server_LDADD = $(LAYERS) $(SYSTEM_LIBS).
LAYERS = libnode.a libtools.a libcore.a libbase.a
noinst_LIBRARIES = $(LAYERS)
libbase_a_SOURCES =
libcore_a_SOURCES =
libtools_a_SOURCES =
libnode_a_SOURCES =
SYSTEM_LIBS = $(EV_LIBS) $(JEMALLOC_LIBS) $(LZ4_LIBS) $(PCRE2_LIBS) $(UTF8PROC_LIBS) $(STEMMER_LIBS) $(CRYPTO_LIBS) $(LUA_LAYOUT) $(LUA_LIBS) -lm

include src/base/sources.am
include src/base/structures/sources.am
include src/base/protocol/sources.am
include src/base/interpreter/sources.am
include src/base/io/sources.am
include src/core/store/sources.am
include src/core/oplog/sources.am
include src/core/transactions/sources.am
include src/core/commands/sources.am
include src/core/access/sources.am
include src/core/search/syntax/sources.am
include src/core/search/document/sources.am
include src/core/search/vectors/sources.am
include src/core/search/index/sources.am
include src/core/search/aggregate/sources.am
include src/core/search/run/sources.am
include src/core/search/commands/sources.am
include src/core/snapshot/sources.am
include src/core/execute/sources.am
include src/core/replication/sources.am
include src/core/undo/sources.am
include src/core/cluster/raft/sources.am
include src/core/cluster/map/sources.am
include src/core/health/sources.am
include src/core/cluster/member/sources.am
include src/core/moves/sources.am
include src/core/forwarding/sources.am
include src/tools/sources.am
include src/node/dial/sources.am
include src/node/worker/sources.am
include src/node/forwarding/sources.am
include src/node/transactions/sources.am
include src/node/config/sources.am
include src/node/scripts/sources.am
include src/node/snapshot/sources.am
include src/node/moves/sources.am
include src/node/replication/sources.am
include src/node/undo/sources.am
include src/node/cluster/sources.am
include src/node/server/sources.am

# Checksums and compression share nothing between threads, but they read each byte alone, and would take
# a third of the thread sanitizer's time. It still sees the copies that bring the bytes there.
src/base/hash/%.o src/base/lzf.o: TARN_CFLAGS += -fno-sanitize=thread
src/base/hash/hash.o: TARN_CFLAGS += $(XXHASH_CFLAGS)
# The linker's --wrap needs this file's symbols, and configure probes it without link-time optimization.
src/base/interpreter/string_table.o: TARN_CFLAGS += $(NO_LTO_CFLAGS)
# The ladder's `flatten` must end at this file. Across files it would inline most of the server, and link for minutes.
src/node/worker/admission/admission.o: TARN_CFLAGS += $(NO_LTO_CFLAGS)

# Tests. A program is one line in its folder's tests.am; its source is the same name with .c, and it
# is linked with every layer, Check and hiredis.
# Integration tests also get their harness: see tests/integration/tests.am.
HARNESS =
LDADD = $(HARNESS) $(LAYERS) $(CHECK_LIBS) $(HIREDIS_LIBS) $(SYSTEM_LIBS)

unit_tests =
integration_tests =
# The simulations take longest, so they start first.
include tests/simulation/tests.am
include tests/unit/base/tests.am
include tests/unit/base/structures/tests.am
include tests/unit/base/protocol/tests.am
include tests/unit/base/interpreter/tests.am
include tests/unit/base/io/tests.am
include tests/unit/core/store/tests.am
include tests/unit/core/oplog/tests.am
include tests/unit/core/commands/tests.am
include tests/unit/core/access/tests.am
include tests/unit/core/search/tests.am
include tests/unit/core/snapshot/tests.am
include tests/unit/core/execute/tests.am
include tests/unit/core/replication/tests.am
include tests/unit/core/undo/tests.am
include tests/unit/core/health/tests.am
include tests/unit/core/cluster/raft/tests.am
include tests/unit/core/cluster/map/tests.am
include tests/unit/core/cluster/member/tests.am
include tests/unit/core/moves/tests.am
include tests/unit/core/forwarding/tests.am
include tests/unit/core/transactions/tests.am
include tests/unit/tools/tests.am
include tests/unit/node/worker/tests.am
include tests/unit/node/scripts/tests.am
include tests/unit/node/config/tests.am
include tests/unit/node/snapshot/tests.am
include tests/unit/node/dial/tests.am
include tests/unit/node/moves/tests.am
include tests/unit/node/replication/tests.am
include tests/unit/node/cluster/tests.am
include tests/unit/node/server/tests.am
include tests/history/tests.am
include tests/crash/tests.am
include tests/integration/tests.am
include tests/tarn_cluster/tests.am
include tests/sites/tests.am

if HAVE_TEST_LIBRARIES
check_PROGRAMS = $(unit_tests) $(integration_tests) $(crash_programs) $(test_servers)
TESTS = $(unit_tests)
endif

# Build the programs of one stage of utils/test, and say where they are.
unit-tests: $(unit_tests)
integration-tests: $(integration_tests) $(bin_PROGRAMS)
test-servers: $(test_servers)
print-unit-tests:
	@echo $(unit_tests)
print-integration-tests:
	@echo $(integration_tests)
# The flags that tests/lint passes to clang-tidy, quoted for a shell.
print-compiler-flags:
	@printf '%s\n' '$(DEFS) $(AM_CPPFLAGS) $(CPPFLAGS) $(AM_CFLAGS)'

# Each tests/fuzz/<name>.c is a fuzzer. Linked with replay.c it runs its corpus and mutations of it;
# utils/fuzz links clang's libFuzzer instead: FUZZ_MAIN=-fsanitize=fuzzer. FUZZERS: their names.
FUZZ_MAIN = tests/fuzz/replay.o
FUZZERS = $$(cd $(top_srcdir)/tests/fuzz && ls *.c | grep -vx replay.c | sed 's/\.c$$//')
tests/fuzz/replay.o: tests/fuzz/replay.c
	@$(MKDIR_P) $(@D)
	$(AM_V_CC)$(COMPILE) -c -o $@ $<
fuzzers: $(LAYERS) tests/fuzz/replay.o
	@printf '%s\n' $(FUZZERS) | xargs -P $${JOBS:-$$(nproc)} -I '{}' sh -c 'echo "  FUZZER   {}" && \
		$(CC) $(DEFS) $(AM_CPPFLAGS) $(CPPFLAGS) $(AM_CFLAGS) $(CFLAGS) $(AM_LDFLAGS) $(LDFLAGS) \
			-o tests/fuzz/{} $(top_srcdir)/tests/fuzz/{}.c $(FUZZ_MAIN) $(LAYERS) $(SYSTEM_LIBS) \
			$(LIBS)'
clean-local:
	rm -rf tests/fuzz

.PHONY: unit-tests integration-tests test-servers print-unit-tests print-integration-tests fuzzers commit-check

# The systemd unit, its user, and what belongs to that one; with the folders of this installation.
systemd_files = utils/systemd/tarn-server.service utils/systemd/tmpfiles.d/tarn.conf utils/systemd/tarn-backup.service
EXTRA_DIST += utils/systemd/tarn-server.service.in utils/systemd/tmpfiles.d/tarn.conf.in
EXTRA_DIST += utils/systemd/sysusers.d/tarn.conf utils/systemd/tarn-backup.service.in utils/systemd/tarn-backup.timer
if INSTALL_UNIT
sysusersdir = $(prefix)/lib/sysusers.d
tmpfilesdir = $(prefix)/lib/tmpfiles.d
systemdsystemunit_DATA = utils/systemd/tarn-server.service utils/systemd/tarn-server@.service \
	utils/systemd/tarn-backup.service utils/systemd/tarn-backup.timer
sysusers_DATA = utils/systemd/sysusers.d/tarn.conf
tmpfiles_DATA = utils/systemd/tmpfiles.d/tarn.conf
CLEANFILES += $(systemd_files) utils/systemd/tarn-server@.service
endif
$(systemd_files): %: %.in Makefile
	@$(MKDIR_P) $(@D)
	$(AM_V_GEN)sed -e 's|@bindir[@]|$(bindir)|g' -e 's|@sysconfdir[@]|$(sysconfdir)|g' \
		$(top_srcdir)/$@.in > $@
# The template for several instances: each has a config file and folders of its own.
utils/systemd/tarn-server@.service: utils/systemd/tarn-server.service
	$(AM_V_GEN)sed -e '/^Description=/s/$$/ (%i)/' -e '/^ExecStart=/s/tarn\.conf/tarn-%i.conf/' \
		-e '/^ExecStart=/s/$$/-%i/' -e '/^[A-Za-z]*Directory=/s/$$/-%i/' $< > $@

# The tools find their parts from the folder that they are in.
dist_bin_SCRIPTS = utils/tarn-cluster utils/move-from-redis
dist_man1_MANS = utils/tarn-cluster.1 utils/move-from-redis.1
clustertooldir = $(bindir)/../share/tarn/tarn_cluster
clustertool_DATA = commit.txt
completionsdir = $(datadir)/bash-completion/completions
dist_completions_DATA = utils/completions/tarn-cluster utils/completions/tarn-server
# bash looks for a file with the name of the program.
completed_as_server = tarn-log tarn-snapshot move-from-redis
install-data-hook:
	(cd $(top_srcdir)/utils/tarn_cluster && find . -name '*.py') | while read -r module; do \
		$(MKDIR_P) "$(DESTDIR)$(clustertooldir)/$${module%/*}" && \
		$(INSTALL_DATA) $(top_srcdir)/utils/tarn_cluster/$$module "$(DESTDIR)$(clustertooldir)/$$module" || exit; done
	cd "$(DESTDIR)$(completionsdir)" && for name in $(completed_as_server); do \
		$(INSTALL_DATA) tarn-server $$name || exit; done
uninstall-hook:
	rm -rf "$(DESTDIR)$(clustertooldir)"
	for name in $(completed_as_server); do rm -f "$(DESTDIR)$(completionsdir)/$$name"; done

monitoringdir = $(pkgdatadir)/monitoring
dist_monitoring_DATA = utils/monitoring/alerts.yml utils/monitoring/dashboard.json
EXTRA_DIST += utils/monitoring/generate utils/generate-reference

dist_doc_DATA = README.md NEWS COPYING
# At the paths by which these pages name each other.
nobase_dist_doc_DATA = \
	docs/access.md docs/architecture.md docs/backup.md docs/caches.md docs/clients.md docs/cluster.md \
	docs/commands.md docs/comparison.md docs/compatibility.md docs/configuration.md docs/containers.md \
	docs/development.md docs/differences.md docs/eviction.md docs/failures.md docs/first-server.md \
	docs/glossary.md docs/guarantees.md docs/health.md docs/helm.md docs/hot-keys.md docs/index.md docs/info.md \
	docs/install.md docs/json-and-bloom.md docs/memory.md docs/metrics.md docs/migration.md docs/monitoring.md \
	docs/moves.md docs/one-server.md docs/operations.md docs/options.md docs/performance.md docs/persistence.md \
	docs/queues.md docs/redis.md docs/restore.md docs/search.md docs/security.md docs/semantic-cache.md \
	docs/sentinel.md docs/service.md docs/shards.md \
	docs/site.css docs/sites.md docs/three-nodes.md docs/tracking.md docs/transactions.md docs/undo-command.md \
	docs/undo.md docs/upgrades.md docs/images/aging.svg docs/images/cluster.svg docs/images/compression.svg \
	docs/images/failover.svg docs/images/misses.svg docs/images/neighbors.svg docs/images/performance-cpu.svg \
	docs/images/performance-memory.svg docs/images/performance-throughput.svg docs/images/slot-migration.svg \
	docs/images/commands.svg docs/images/pacing.svg docs/images/web-ui.png \
	redis-compat/README.md tests/benchmark/README.md tests/simulation/README.md tests/soak/README.md \
	tests/integration/README.md tests/README.md \
	src/ARCHITECTURE.md src/base/README.md src/base/interpreter/README.md \
	src/base/io/README.md src/base/io/tls/README.md src/base/protocol/README.md \
	src/base/structures/README.md src/core/access/README.md src/core/cluster/README.md \
	src/core/cluster/map/README.md src/core/cluster/member/README.md \
	src/core/cluster/member/decisions/identity/README.md src/core/cluster/member/decisions/peers/README.md \
	src/core/cluster/member/decisions/sites/README.md src/core/cluster/member/decisions/placement/README.md \
	src/core/cluster/raft/README.md src/core/commands/README.md src/core/execute/README.md \
	src/core/transactions/README.md src/node/transactions/README.md \
	src/core/forwarding/README.md src/node/dial/README.md src/node/forwarding/README.md \
	src/core/moves/README.md src/core/oplog/README.md src/core/replication/README.md \
	src/core/search/README.md src/core/snapshot/README.md src/core/store/README.md src/core/undo/README.md \
	src/core/health/README.md \
	src/core/store/usage/README.md \
	src/core/commands/long_read/README.md src/core/store/compaction/README.md src/core/store/compression/README.md \
	src/core/store/adaptive/README.md src/core/store/cold/README.md src/core/store/json/README.md \
	src/node/cluster/README.md src/node/config/README.md src/node/moves/README.md \
	src/node/moves/migrate/README.md src/node/replication/README.md src/node/scripts/README.md \
	src/node/server/README.md src/node/snapshot/README.md src/node/undo/README.md \
	src/node/worker/README.md src/node/worker/access/README.md src/node/worker/cold/README.md \
	src/node/worker/tracking/README.md src/tools/README.md utils/tarn_cluster/README.md \
	utils/container/compose.yaml utils/container/kubernetes.yaml \
	utils/container/README.md utils/helm/tarn/README.md

# dist-hook copies the sources, whose names would exceed the kernel's limit for one shell command. The variable hides
# the target's name from Automake, which would otherwise omit its own rule.
copying_target = distdir-am
$(copying_target): DIST_SOURCES =

# A release holds what git tracks; made without git, what stands in the folders that it tracks.
dist-hook:
	@cd $(top_srcdir) && \
	if test -e .git && git ls-files >/dev/null 2>&1; then \
		git ls-files -z; \
	else \
		find .ci .clang-format .clang-tidy .dockerignore .editorconfig .github .gitignore .mkdocs.yml \
			deps docs redis-compat src tests utils \
			\( -name node_modules -o -name __pycache__ -o -name .deps \) -prune \
			-o -type f ! -name '*.[ao]' ! -name .dirstamp -print0; \
	fi | tar --null -T - -cf - | (cd "$(abs_top_builddir)/$(distdir)" && tar -xf -)
	@$(top_srcdir)/utils/source-commit --record "$(distdir)"
