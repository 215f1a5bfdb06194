# Torc: everything starts here. `make help` lists the targets.
#
# Sources are found, not listed: every .c below common/ and server/ goes into one library each, programs are linked from
# these. Objects are kept by build type under build/<type>/, generated sources under build/<type>/gen/.
# BUILD=release (default) | quick (for a first `make run`, `make cluster` or `make docs`) | debug | asan | ubsan | cov | fuzz | arm64 (as debug, by a cross compiler)

ifeq ($(filter grouped-target,$(.FEATURES)),)
$(error Torc needs GNU make 4.3 or later)
endif
ifeq ($(patsubst cluster,run,$(patsubst docs,run,$(MAKECMDGOALS)))$(wildcard build/release/torc-server),run)
BUILD ?= quick
endif
BUILD ?= $(if $(filter lint lint-added,$(MAKECMDGOALS)),debug,release)
BUILDS := release quick debug asan ubsan cov fuzz arm64
ifeq ($(filter $(BUILD),$(BUILDS)),)
$(error BUILD=$(BUILD): it is one of $(BUILDS))
endif
ifeq ($(origin CC),default)
CC := $(or $(if $(filter fuzz,$(BUILD)),clang-22),$(if $(filter arm64,$(BUILD)),clang-22 --target=aarch64-linux-gnu),gcc)
endif
PYTHON ?= python3
PREFIX ?= /usr/local
CORES := $(shell nproc)
OUT := build/$(BUILD)
GEN := $(OUT)/gen
# Where deps/toolchain and deps/pinned put the versions of tools that Torc needs, if the system has others. Only root's PATH has sbin.
export PATH := $(CURDIR)/build/pinned/bin:$(PATH):/usr/sbin:/sbin
# Before make 4.4, $(shell) does not get exported variables.
WITH_PATH := PATH='$(PATH)'
# What the programs will run on, e.g. x86_64-linux-gnu.
TARGET := $(subst -unknown-,-,$(shell $(WITH_PATH) $(CC) -dumpmachine 2>/dev/null))
export PYTHONPATH := $(CURDIR)/build/pinned/test/usr/lib/python3/dist-packages$(if $(PYTHONPATH),:$(PYTHONPATH))

.DEFAULT_GOAL := all
.DELETE_ON_ERROR:
.SECONDARY:

# --- flags ---------------------------------------------------------------------------------------------------------

CSTD := -std=gnu23
WARN := -Wall -Wextra -Wshadow=local -Wstrict-prototypes -Wmissing-prototypes -Wno-unused-parameter
ifneq ($(findstring clang,$(CC)),)
WARN := $(filter-out -Wshadow=local,$(WARN)) -Wshadow
else
# Without it, gcc's {0} clears only the first member of a union.
ZEROING := -fzero-init-padding-bits=unions
endif
# The code is kept free of the warnings of gcc 16 and clang 22, so only these stop a build, and never the release build.
# WERROR=yes or WERROR=no overrides that, and rebuilds nothing.
REFERENCE_CC := $(filter $(if $(findstring clang,$(CC)),22 22.%,16 16.%),$(shell $(WITH_PATH) $(CC) -dumpversion 2>/dev/null))
WERROR ?= $(if $(and $(REFERENCE_CC),$(filter-out release,$(BUILD))),yes,no)
INCLUDE := -I. -I$(GEN)
# -g1 gives stack traces their lines. CFLAGS=-g adds variables for a debugger, and takes longer to compile and to link.
COMMON_CFLAGS := $(CSTD) $(ZEROING) $(WARN) $(INCLUDE) -D_GNU_SOURCE= -g1 -fno-omit-frame-pointer -MMD -MP
# No flag may ask for more than the base instruction set: common/kernels chooses extensions at run time.
# A fused multiply-add would give a replica other last bits than its primary. On x86-64 only CFLAGS can bring that instruction.
ARCH_CFLAGS := $(if $(filter-out x86_64%,$(TARGET))$(CFLAGS),-ffp-contract=off)
# Libraries for another machine, where deps/foreign has unpacked them.
FOREIGN := $(wildcard build/foreign/$(TARGET)/usr)
ifneq ($(FOREIGN),)
ARCH_CFLAGS += -isystem $(FOREIGN)/include/$(TARGET) -isystem $(FOREIGN)/include
ARCH_LDFLAGS := -L$(FOREIGN)/lib/$(TARGET) -Wl,-rpath-link,$(FOREIGN)/lib/$(TARGET)
endif

# gcc would copy small structs with wide loads, which stall behind the narrow stores that filled them. On x86 it would also
# clear them with `rep stos`, which is slow to start.
TUNING_X86 := -mmemset-strategy=vector_loop:256:noalign,libcall:-1:noalign
TUNING := $(if $(findstring clang,$(CC)),,-fno-tree-slp-vectorize $(if $(filter x86_64%,$(TARGET)),$(TUNING_X86)))
# The release build spends its time on the path of a request, which is hot. Folders beside that path are warm, and those that
# only configure, supervise or report are cold. Without -fPIE, gcc takes a partial link for a shared library, and inlines less.
LEVEL := hot
CFLAGS_hot := -O3 -flto=auto $(TUNING)
CFLAGS_warm := -O2 -flto=auto $(TUNING)
CFLAGS_cold := -O1
CFLAGS_release = $(CFLAGS_$(LEVEL)) -fPIE -fno-plt -pipe
LDFLAGS_release := $(CFLAGS_hot) -rdynamic
WARM := common/acl common/moves common/search ctl/transfer utils \
	$(addprefix proxy/,features/blocking features/tracking commands/local commands/search commands/snapshot regional) \
	$(addprefix server/,cluster keyspace/background keyspace/disk observe persist repl script search) \
	$(addprefix server/coordination/,fresh guard migration settlement transaction transfer)
COLD := ctl sentinel proxy/commands/stats \
	$(addprefix common/,backup base/version conf connection failover health http record service shared sites view) \
	$(addprefix server/,acl/commands coordination/shared observe/debug observe/info)
$(foreach path,$(WARM),$(OUT)/obj/$(path)%o): LEVEL := warm
$(foreach path,$(COLD),$(OUT)/obj/$(path)%o): LEVEL := cold
# The release build's behaviour, in the shortest time to compile: not even always_inline functions are inlined.
CFLAGS_quick := -Og -fno-inline -Dalways_inline=unused -g0 -w -pipe
LDFLAGS_quick := -rdynamic
CFLAGS_debug := -O1 -DTORC_DEBUG
LDFLAGS_debug := -rdynamic
CFLAGS_arm64 := $(CFLAGS_debug)
LDFLAGS_arm64 := $(LDFLAGS_debug)
# AddressSanitizer brings its own malloc: TORC_SANITIZED keeps jemalloc out.
CFLAGS_asan := -O1 -DTORC_DEBUG -DTORC_SANITIZED -fsanitize=address,undefined -fno-sanitize-recover=undefined
LDFLAGS_asan := -fsanitize=address,undefined -rdynamic
CFLAGS_ubsan := -O1 -DTORC_DEBUG -fsanitize=undefined -fno-sanitize-recover=undefined
LDFLAGS_ubsan := -fsanitize=undefined -rdynamic
CFLAGS_cov := -O0 -DTORC_DEBUG --coverage -fprofile-update=atomic
LDFLAGS_cov := --coverage -rdynamic
CFLAGS_fuzz := -O1 -DTORC_DEBUG -DTORC_SANITIZED -fsanitize=fuzzer-no-link,address,undefined \
	-fno-sanitize-recover=undefined
LDFLAGS_fuzz := -fsanitize=address,undefined -rdynamic

CFLAGS_ALL = $(COMMON_CFLAGS) $(ARCH_CFLAGS) $(CFLAGS_$(BUILD)) $(CFLAGS)
# Only some builds of gcc pass these two options by default. Without a build id, a newer ld puts the note that names the release
# far into the file, where a running process does not look for it (common/base/version.c).
LDFLAGS_ALL := -Wl,--build-id,--hash-style=gnu $(LDFLAGS_$(BUILD)) $(ARCH_LDFLAGS) $(LDFLAGS)
COMPILE = $(CC) $(if $(filter yes,$(WERROR)),-Werror) $(CFLAGS_ALL)
AR_LTO := $(if $(filter release,$(BUILD)),gcc-ar,ar)
# STATIC_LIBS are linked statically if the system has them in that form. LIBS_FILE holds the resulting options.
LINKED_LIBS := uring xxhash lz4 zstd luajit-5.1 stemmer utf8proc pcre2-8 $(if $(filter asan fuzz,$(BUILD)),,jemalloc)
STATIC_LIBS := $(LINKED_LIBS)
LIBS_FILE := $(OUT)/libs
# It also has this option, if the linker and the C library support it. Plain relocations take 700 kB of resident memory.
# Other builds use mold, and Debian 12's packs them in a form that the loader rejects.
PACK_RELOCATIONS := $(if $(filter release,$(BUILD)),-z pack-relative-relocs)
LIBS := -Wl,--as-needed @$(LIBS_FILE) -lssl -lcrypto -lm -lpthread -ldl

# Debian 12 has llhttp as source only. Without that source, LIBS_FILE names the system's llhttp, or else http-parser.
LLHTTP_SRC := $(wildcard /usr/share/llhttp/*.c)
LLHTTP_CFLAGS := $(if $(LLHTTP_SRC),-isystem /usr/share/include/llhttp)
LLHTTP_OBJ := $(patsubst /usr/share/%.c,$(OUT)/obj/%.o,$(LLHTTP_SRC))

# --- what there is -------------------------------------------------------------------------------------------------

find = $(if $(wildcard $(1)),$(shell find $(1) -name '$(2)' -type f | LC_ALL=C sort))

COMMON_SRC := $(call find,common,*.c)
# Builds for tests also have the value types in tests/types.
TEST_TYPES := $(if $(filter -DTORC_DEBUG,$(CFLAGS_ALL)),tests/types)
SERVER_SRC := $(filter-out server/main.c,$(call find,server,*.c)) $(call find,$(TEST_TYPES),*.c)
PROXY_SRC := $(filter-out proxy/main.c,$(call find,proxy,*.c))
SENTINEL_SRC := $(filter-out sentinel/main.c,$(call find,sentinel,*.c))
CTL_SRC := $(filter-out ctl/main.c,$(call find,ctl,*.c))

# The command table and what else is generated from the one declaration of all commands.
SPEC := $(wildcard common/commands/gen.py)
SPEC_DEPS := $(if $(SPEC),$(shell find common/commands -name '*.py'; find common server tests -name '*.cmd') $(addprefix common/commands/,command.h copies_rule.h disk_need.h feature_level.h signal.h))
GENERATED := $(if $(SPEC),$(addprefix $(GEN)/commands/,command_ids.h command_table.c command_handlers.inc))
GENERATED_OBJ := $(patsubst $(GEN)/%.c,$(OUT)/obj/gen/%.o,$(filter %.c,$(GENERATED)))

, := ,
obj = $(patsubst %.c,$(OUT)/obj/%.o,$(1))
VERSION_OBJ := $(OUT)/obj/common/base/version.o
COMMON_ARCHIVE := $(OUT)/libtorc-common.a
COMMON_LIB := $(VERSION_OBJ) $(COMMON_ARCHIVE)
SERVER_LIB := $(if $(SERVER_SRC),$(OUT)/libtorc-server.a)
PROXY_LIB := $(if $(PROXY_SRC),$(OUT)/libtorc-proxy.a)
PROXY_LIBS := -lyaml # what it stands on
SENTINEL_LIB := $(if $(SENTINEL_SRC),$(OUT)/libtorc-sentinel.a)

PROGRAMS := $(if $(wildcard server/main.c),torc-server) $(if $(wildcard proxy/main.c),torc-proxy) \
	$(if $(wildcard sentinel/main.c),torc-sentinel) $(if $(wildcard utils/torc-check.c),torc-check) \
	$(if $(wildcard ctl/main.c),torc-ctl)
BENCH_PROGRAMS := $(patsubst tests/bench/%.c,$(OUT)/%,$(wildcard tests/bench/*.c))
UNIT_TESTS := $(patsubst %.c,$(OUT)/%,$(call find,tests/unit,*_test.c))
# The server, the proxy and the sentinel have names in common, so a test links only one of them.
PROXY_UNIT_TESTS := $(filter $(OUT)/tests/unit/proxy/%,$(UNIT_TESTS))
SENTINEL_UNIT_TESTS := $(filter $(OUT)/tests/unit/sentinel/%,$(UNIT_TESTS))
KERNEL_UNIT_TEST := $(OUT)/tests/unit/kernels/kernels_test
SERVER_UNIT_TESTS := $(filter-out $(KERNEL_UNIT_TEST) $(PROXY_UNIT_TESTS) $(SENTINEL_UNIT_TESTS),$(UNIT_TESTS))
PROXY_SIM_TESTS := $(patsubst %.c,$(OUT)/%,$(wildcard tests/sim/proxy/*_test.c))
SENTINEL_SIM_TESTS := $(patsubst %.c,$(OUT)/%,$(wildcard tests/sim/sentinel/*_test.c))
SIM_TESTS := $(filter-out $(PROXY_SIM_TESTS) $(SENTINEL_SIM_TESTS),$(patsubst %.c,$(OUT)/%,$(call find,tests/sim,*_test.c)))
DIFFERENTIAL_SRC := $(wildcard tests/differential/*.c)
PROXY_FUZZERS := $(patsubst tests/fuzz/%.c,$(OUT)/%,$(wildcard tests/fuzz/proxy_*_fuzz.c))
FUZZERS := $(filter-out $(PROXY_FUZZERS),$(patsubst tests/fuzz/%.c,$(OUT)/%,$(wildcard tests/fuzz/*_fuzz.c)))
# Helpers that tests share: every other .c beside them.
UNIT_HELPERS := $(filter-out %_test.c,$(call find,tests/unit,*.c))
BASIC_UNIT_HELPERS := tests/unit/support/test.c tests/unit/support/filter.c
SIM_HELPERS := $(filter-out %_test.c tests/sim/disk/% tests/sim/proxy/% tests/sim/replication/% tests/sim/sentinel/% tests/sim/failover/%,$(call find,tests/sim,*.c))
SENTINEL_SIM_HELPERS := $(filter-out %_test.c,$(wildcard tests/sim/sentinel/*.c))
PROXY_HELPERS := $(filter-out %_test.c,$(wildcard tests/sim/proxy/*.c))
FUZZ_HELPERS := $(filter-out %_fuzz.c,$(wildcard tests/fuzz/*.c)) tests/unit/support/certificate.c tests/unit/support/engine.c \
	tests/unit/search/row_source.c \
	$(wildcard $(addprefix tests/differential/,dialect.c generate.c lua.c payload.c rules.c step.c tame.c values.c))

# --- building ------------------------------------------------------------------------------------------------------

.PHONY: all programs
all: programs $(COMMON_LIB) $(SERVER_LIB) ## build the programs into build/ (BUILD=debug|asan|ubsan: into build/<type>/)
programs: $(addprefix $(OUT)/,$(PROGRAMS)) $(if $(filter release,$(BUILD)),$(addprefix build/,$(PROGRAMS)))

# Objects depend on the flags, so that a change of CFLAGS on the command line rebuilds.
FLAGS_FILE := $(OUT)/flags
$(shell mkdir -p $(OUT); echo '$(CC) $(CFLAGS_ALL)' | cmp -s - $(FLAGS_FILE) || echo '$(CC) $(CFLAGS_ALL)' > $(FLAGS_FILE))

# Only version.c knows the commit. It stays out of the libraries, so a new commit does not repeat their link-time optimisation.
ifndef TORC_COMMIT
TORC_COMMIT := $(shell packaging/commit)
endif
$(shell echo '$(TORC_COMMIT)' | cmp -s - $(OUT)/commit || echo '$(TORC_COMMIT)' > $(OUT)/commit)
$(VERSION_OBJ): $(OUT)/commit
$(VERSION_OBJ): CFLAGS_ALL += -DTORC_COMMIT='"$(TORC_COMMIT:-dirty=)"' -DTORC_DIRTY=$(if $(filter %-dirty,$(TORC_COMMIT)),1,0)

# Missing or old packages are named before anything is generated or compiled.
PROBE_FLAGS := $(ARCH_CFLAGS) $(CFLAGS) $(ARCH_LDFLAGS) $(LDFLAGS)
$(LIBS_FILE): deps/packages deps/versions $(FLAGS_FILE)
	@CC='$(CC)' CFLAGS='$(PROBE_FLAGS)' PYTHON='$(PYTHON)' deps/install --check
	@for name in $(filter $(STATIC_LIBS),$(LINKED_LIBS)); do \
		echo 'int main(void) { return 0; }' | $(CC) $(PROBE_FLAGS) -x c - -l:lib$$name.a -o /dev/null 2>/dev/null && \
			echo -l:lib$$name.a || echo -l$$name; \
	done > $@.part
	@echo $(addprefix -l,$(filter-out $(STATIC_LIBS),$(LINKED_LIBS))) >> $@.part
ifeq ($(LLHTTP_SRC),)
	@if $(CC) $(PROBE_FLAGS) -E -include llhttp.h -x c /dev/null >/dev/null 2>&1; then echo -lllhttp; else echo -lhttp_parser; fi >> $@.part
endif
	@printf '#include <features.h>\n#if __GLIBC_PREREQ(2, 36)\nint main(void) { return 0; }\n#endif\n' | \
		$(CC) $(PROBE_FLAGS) -x c - $(PACK_RELOCATIONS) -Wl,--fatal-warnings -o /dev/null 2>/dev/null && \
		echo $(PACK_RELOCATIONS) >> $@.part; mv -f $@.part $@

# Each build looks for the optional libraries, so one that is installed later is used.
OPTIONAL_HEADER := $(GEN)/base/optional_libraries.h
FIND_OPTIONAL := $(WITH_PATH) CC='$(CC)' CFLAGS='$(PROBE_FLAGS)' deps/optional $(OPTIONAL_HEADER)
$(if $(wildcard $(OPTIONAL_HEADER)),$(shell $(FIND_OPTIONAL)))
$(call obj,server/search/shapes/relation.c server/search/text/chinese.c) lint lint-added: $(OPTIONAL_HEADER)
$(OPTIONAL_HEADER): | $(LIBS_FILE)
	@$(FIND_OPTIONAL)

$(OUT)/obj/%.o: %.c $(FLAGS_FILE) | $(GENERATED) $(LIBS_FILE)
	@mkdir -p $(@D)
	@echo "  CC    $<"
	@$(COMPILE) -c $< -o $@

# Most of what the compiler reads is the same few headers, so the builds that users wait for compile them once for each level.
ifneq ($(filter quick release,$(BUILD)),)
USUAL_HEADERS := $(patsubst %,$(OUT)/obj/usual-%.h.gch,hot warm cold)
$(call obj,$(SERVER_SRC)): $(USUAL_HEADERS)
$(call obj,$(SERVER_SRC)): private CFLAGS_ALL += -include $(OUT)/obj/usual-$(LEVEL).h
$(USUAL_HEADERS): LEVEL = $*
$(USUAL_HEADERS): $(OUT)/obj/usual-%.h.gch: $(FLAGS_FILE) | $(GENERATED)
	@mkdir -p $(@D)
	@printf '#include "%s.h"\n' math stdio stdlib common/base/hash common/kernels/match > $(@:.gch=)
	@$(COMPILE) $(@:.gch=) -o $@
endif

$(OUT)/obj/gen/%.o: $(GEN)/%.c $(FLAGS_FILE)
	@mkdir -p $(@D)
	@echo "  CC    $<"
	@$(COMPILE) -c $< -o $@

$(OUT)/obj/common/http/parser.o: CFLAGS_ALL += $(LLHTTP_CFLAGS)
$(OUT)/obj/llhttp/%.o: /usr/share/llhttp/%.c $(FLAGS_FILE)
	@mkdir -p $(@D)
	@echo "  CC    $<"
	@$(COMPILE) $(LLHTTP_CFLAGS) -w -O1 -fno-lto -c $< -o $@

ifneq ($(SPEC),)
$(GENERATED) &: $(SPEC_DEPS) | $(LIBS_FILE)
	@echo "  GEN   $(GEN)/commands"
	@$(PYTHON) $(SPEC) $(GEN)/commands $(if $(TEST_TYPES),--test-types)
	@touch $(GENERATED)
endif

# A build that was cut off leaves nothing that looks newer than what it is made of: what is made gets its name when it is
# whole, and files that a power cut left empty go.
$(shell test -d $(OUT) && find $(OUT) -type f -size 0 \( -name '*.[oad]' -o -perm -u+x \) -delete)
define archive
	@mkdir -p $(@D)
	@rm -f $@.part
	@echo "  AR    $@"
	@$(AR_LTO) crs $@.part $^
	@mv -f $@.part $@
endef
define link
	@mkdir -p $(@D)
	@echo "  LINK  $@"
	@$(CC) $(LDFLAGS_ALL) -o $@.part $(filter %.o,$^) $(filter %.a,$^) $(1) $(LIBS)
	@mv -f $@.part $@
endef

$(COMMON_ARCHIVE): $(filter-out $(VERSION_OBJ),$(call obj,$(COMMON_SRC))) $(GENERATED_OBJ) $(LLHTTP_OBJ)
	$(archive)
ifeq ($(BUILD)$(findstring clang,$(CC)),release)
# Link-time optimisation is most of the build. With gcc, a partial link does it once for a library, and not again for each of its programs.
$(OUT)/obj/server.o: $(call obj,$(SERVER_SRC)) $(COMMON_ARCHIVE) $(OUT)/obj/hot_functions.ld
$(OUT)/obj/server.o: private LAYOUT := -ffunction-sections -T $(OUT)/obj/hot_functions.ld
$(OUT)/obj/proxy.o: $(call obj,$(PROXY_SRC)) $(COMMON_ARCHIVE)
$(OUT)/obj/server.o $(OUT)/obj/proxy.o:
	@echo "  LINK  $@"
	@$(CC) $(CFLAGS_release) $(CFLAGS) -r -flinker-output=nolto-rel $(LAYOUT) -o $@.part $(filter-out %.ld,$^)
	@objcopy --localize-hidden $@.part
	@mv -f $@.part $@
# The second pattern finds static functions and clones, whose names get a suffix.
$(OUT)/obj/hot_functions.ld: server/loop/hot_functions.txt
	@mkdir -p $(@D)
	@{ echo 'SECTIONS { .text.hot : {'; sed -E '/^#/d; s/[^ ]+/*(.text.& .text.&.*)/g' $<; echo '} }'; } > $@.part
	@mv -f $@.part $@
$(SERVER_LIB) $(PROXY_LIB): $(OUT)/libtorc-%.a: $(OUT)/obj/%.o
else
$(SERVER_LIB): $(call obj,$(SERVER_SRC))
$(PROXY_LIB): $(call obj,$(PROXY_SRC))
endif
$(SERVER_LIB) $(PROXY_LIB):
	$(archive)
$(OUT)/libtorc-sentinel.a: $(call obj,$(SENTINEL_SRC))
	$(archive)

$(OUT)/torc-server: $(call obj,server/main.c) $(SERVER_LIB) $(COMMON_LIB)
	$(call link)
# The server with the bugs that the matrix test must find (tests/matrix/README.md).
$(OUT)/torc-server-planted: $(call obj,server/main.c tests/matrix/planted/planted.c) $(SERVER_LIB) $(COMMON_LIB)
	$(call link,-Wl$(,)--wrap=keyspace_arrive)
$(OUT)/torc-proxy: $(call obj,proxy/main.c) $(PROXY_LIB) $(COMMON_LIB)
	$(call link,$(PROXY_LIBS))
$(OUT)/torc-sentinel: $(call obj,sentinel/main.c) $(SENTINEL_LIB) $(COMMON_LIB)
	$(call link)
$(OUT)/torc-check: $(call obj,utils/torc-check.c utils/check_backup.c utils/check_rdb.c utils/convert_rdb.c utils/salvage.c) $(SERVER_LIB) $(COMMON_LIB)
	$(call link)

$(OUT)/torc-ctl: $(call obj,ctl/main.c $(CTL_SRC)) $(SENTINEL_LIB) $(SERVER_LIB) $(COMMON_LIB)
	$(call link,-lyaml)

# build/torc-server is the release build, whatever else was built. Until there is one, `make cluster` links torc-ctl to its own.
.PHONY: $(addprefix build/,$(PROGRAMS))
$(addprefix build/,$(PROGRAMS)): build/%: build/release/%
	@ln -sfn release/$* $@

# A program of tests/bench is one .c and, where it has them, the files of the folder of its name.
.SECONDEXPANSION:
$(BENCH_PROGRAMS): $(OUT)/%: $(OUT)/obj/tests/bench/%.o $$(call obj,$$(wildcard tests/bench/%/*.c)) $(SERVER_LIB) $(COMMON_LIB)
	$(call link)
$(SERVER_UNIT_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(UNIT_HELPERS)) $(SERVER_LIB) $(COMMON_LIB)
	$(call link,-lcmocka)
$(PROXY_UNIT_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(BASIC_UNIT_HELPERS)) $(PROXY_LIB) $(COMMON_LIB)
	$(call link,-lcmocka $(PROXY_LIBS))
$(SENTINEL_UNIT_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(BASIC_UNIT_HELPERS)) $(SENTINEL_LIB) $(COMMON_LIB)
	$(call link,-lcmocka)
# It links few files, so that building it for another architecture takes seconds.
$(KERNEL_UNIT_TEST): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(BASIC_UNIT_HELPERS) $(wildcard common/kernels/*.c) \
	$(addprefix common/base/,clock.c log.c panic.c rng.c))
	$(call link,-lcmocka -llzf)
# mold links the many test programs several times faster. It is not for torc-ctl, which has two libraries with names in common.
ifeq ($(filter release arm64,$(BUILD)),)
$(OUT)/tests/%_test: LDFLAGS_ALL += $(if $(MOLD),-fuse-ld=mold)
# Debian 13's mold cannot read the linker scripts that come with gcc 16.
MOLD := $(shell echo 'int main(void) {}' | $(WITH_PATH) $(CC) -fuse-ld=mold -x c - -o /dev/null >/dev/null 2>&1 && echo yes)
endif
$(OUT)/tests/unit/ctl/balance_test: $(call obj,ctl/scaling/balance.c)
$(OUT)/tests/unit/ctl/bursts_test: $(call obj,ctl/backup/bursts.c)
$(OUT)/tests/unit/ctl/moment_text_test: $(call obj,ctl/backup/moment_text.c)
$(OUT)/tests/unit/ctl/layout_test: $(call obj,ctl/deployment/file.c ctl/deployment/yaml_text.c ctl/deployment/layout.c ctl/core/address.c \
	ctl/core/size_text.c ctl/deployment/image.c)
$(OUT)/tests/unit/ctl/layout_test: LIBS += -lyaml
$(OUT)/tests/unit/ctl/size_text_test: $(call obj,ctl/core/size_text.c)
$(OUT)/tests/unit/ctl/sizes_test: $(call obj,ctl/deployment/sizes.c)
$(OUT)/tests/unit/ctl/takeover_progress_test: $(call obj,ctl/core/takeover_progress.c)
$(OUT)/tests/unit/ctl/whole_sets_test: $(call obj,ctl/scaling/balance.c ctl/scaling/whole_sets.c)
$(SIM_TESTS) $(PROXY_SIM_TESTS) $(SENTINEL_SIM_TESTS): $(call obj,tests/unit/support/filter.c)
$(SIM_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(SIM_HELPERS)) $(SERVER_LIB) $(COMMON_LIB)
	$(call link,$(addprefix -Wl$(,)--wrap=,$(FAKE_PROCESS)) $(PLANT) -lcmocka)
# What a server reads of its process, and a simulated one must not (tests/sim/fake_process.h).
FAKE_PROCESS := clock_cycles_per_us clock_monotonic_us clock_thread_cpu_us getpid getrusage memory_report readlink \
	gethostname lua_newstate process_resident_bytes sysconf uname version_commit version_is_dirty version_release
# Functions of replication that its simulation puts faults around (tests/sim/replication/planted.h).
REPLICATION_SIM := $(OUT)/tests/sim/replication/replication_test
$(REPLICATION_SIM): PLANT := $(addprefix -Wl$(,)--wrap=,apply_begin apply_end repl_stream_restore replicas_quorum_offset)
$(REPLICATION_SIM): $(call obj,$(addprefix tests/sim/replication/,planted.c world.c))
# The same for values on disk (tests/sim/disk/planted.h).
DISK_SIM := $(OUT)/tests/sim/disk/disk_test
DISK_RULES := $(shell sed -n 's/^WRAP.[^,]*, \([a-z_]*\),.*/\1/p' $(wildcard tests/sim/disk/*.c) /dev/null)
$(DISK_SIM): PLANT := $(addprefix -Wl$(,)--wrap=,$(DISK_RULES))
$(DISK_SIM): $(call obj,$(filter-out %_test.c,$(wildcard tests/sim/disk/*.c)))
# Servers, sentinels and a proxy in one program: they have names in common, so all but the servers show only what the test
# asks of them.
FAILOVER_SIM := $(addprefix $(OUT)/tests/sim/failover/,failover_test fresh_test once_test return_test scale_test)
FAILOVER_RULES := $(shell sed -n 's/^WRAP.[^,]*, \([a-z_]*\),.*/\1/p' $(wildcard tests/sim/failover/planted_*.c) /dev/null)
$(FAILOVER_SIM): PLANT := $(addprefix -Wl$(,)--wrap=,cluster_take_record guard_check_lease guard_replica_counts guard_min_epoch guard_poll \
	guard_ready guard_satisfied_version guard_store_open lease_counts lease_of_all lease_of_majority move_mark_write record_acks record_may_lead record_version repl_promote \
	rule_may_abort rule_may_drop rule_move_epochs_hold rule_stays_frozen $(FAILOVER_RULES)) $(PROXY_LIBS)
$(FAILOVER_SIM): PLANT += $(addprefix -Wl$(,)--wrap=,uplink_queue_site_option uplink_take_note)
$(OUT)/tests/sim/failover/return_test: PLANT += -Wl$(,)--wrap=io_addr_resolve
$(FAILOVER_SIM): $(call obj,$(filter-out %_test.c %/proxy.c %/sentinel.c,$(wildcard tests/sim/failover/*.c))) \
	$(addprefix $(OUT)/tests/sim/failover/,sentinel-whole.o proxy-whole.o)
$(OUT)/tests/sim/failover/sentinel-whole.o: $(call obj,tests/sim/failover/sentinel.c) $(SENTINEL_LIB)
$(OUT)/tests/sim/failover/proxy-whole.o: $(call obj,tests/sim/failover/proxy.c tests/sim/proxy/program.c) $(PROXY_LIB)
$(OUT)/tests/sim/failover/%-whole.o:
	@mkdir -p $(@D)
	@$(LD) -r $(addprefix --wrap=,across_start identity_check rule_all_promised rule_awaits_all waiters_wake \
		rule_takeover_counter rule_takes_part fresh_reads_replied fresh_reads_wait watermarks_raise) -o $@.part $^
	@objcopy --wildcard --keep-global-symbol='sim_$*_*' --redefine-sym record_version=__real_record_version $@.part
	@mv -f $@.part $@

# Functions of the proxy that its simulation puts faults around (tests/sim/proxy/planted).
PLANTED := backend_send backends_expire client_push client_queue requeue_take_over probe_is_older probe_begin probe_pending \
           private_drop request_answer resp_chunks_return servers_take
$(PROXY_SIM_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(PROXY_HELPERS)) $(PROXY_LIB) $(COMMON_LIB)
	$(call link,$(PLANT) -lcmocka $(PROXY_LIBS))
$(OUT)/tests/sim/proxy/faults_test: PLANT := $(addprefix -Wl$(,)--wrap=,$(PLANTED))
$(OUT)/tests/sim/proxy/faults_test: $(call obj,tests/sim/proxy/planted/planted.c)
# Every rule of the sentinel is a function that its tests can take away (tests/sim/sentinel/planted.h).
SENTINEL_RULES := $(shell grep -ohs 'rule_[a-z_]*' sentinel/*/rules.h common/failover/*_rules.h common/moves/*_rules.h | sort -u)
$(SENTINEL_SIM_TESTS): $(OUT)/%: $(OUT)/obj/%.o $(call obj,$(SENTINEL_SIM_HELPERS)) $(SENTINEL_LIB) $(COMMON_LIB)
	$(call link,$(addprefix -Wl$(,)--wrap=,$(SENTINEL_RULES)) -lcmocka)
$(OUT)/differential: $(call obj,$(DIFFERENTIAL_SRC)) $(COMMON_LIB)
	$(call link)
$(FUZZERS): $(OUT)/%: $(OUT)/obj/tests/fuzz/%.o $(call obj,$(FUZZ_HELPERS)) $(SERVER_LIB) $(COMMON_LIB)
	$(call link,-fsanitize=fuzzer)
$(PROXY_FUZZERS): $(OUT)/%: $(OUT)/obj/tests/fuzz/%.o $(call obj,$(PROXY_HELPERS)) $(PROXY_LIB) $(COMMON_LIB)
	$(call link,-fsanitize=fuzzer $(PROXY_LIBS))

# --- running -------------------------------------------------------------------------------------------------------

.PHONY: run
run: ## install what is missing, build and run the server (PORT=6379 ARGS=redis.conf)
	@deps/install build
	@$(MAKE) --no-print-directory -s -j$(CORES) BUILD=$(BUILD) $(if $(filter release,$(BUILD)),build,$(OUT))/torc-server
ifeq ($(BUILD),quick)
	@echo "This is the quick build, which is not optimised. Before you measure Torc or rely on it, run 'make'." \
		"'make run' then starts the optimised build." >&2
endif
	@exec $(OUT)/torc-server $(ARGS) $(if $(PORT),$(if $(filter --port,$(ARGS)),,--port $(PORT)))

.PHONY: cluster
cluster: ## start or resize one (SHARDS=3 REPLICAS=1 PORT=6379); make cluster-down ends it
	@deps/install build cluster
	@$(MAKE) --no-print-directory -s -j$(CORES) BUILD=$(BUILD) programs
	@test -e build/torc-ctl || ln -sfn $(BUILD)/torc-ctl build/torc-ctl
	@utils/cluster up
ifeq ($(BUILD),quick)
	@echo "This is the quick build, which is not optimised. Before you measure Torc or rely on it, run 'make'," \
		"'make cluster-down' and 'make cluster'." >&2
endif

.PHONY: cluster-down
cluster-down:
	@utils/cluster down

# --- tests ---------------------------------------------------------------------------------------------------------

# Tests look for mistakes, so they take the debug build unless BUILD was given.
TEST_BUILD := $(if $(filter command line environment,$(origin BUILD)),$(BUILD),debug)
SUBMAKE := $(MAKE) --no-print-directory

.PHONY: test
test: ## one pass over all parts, the same on every commit (STEPS="unit tcl" for a part)
	@deps/install build test
	@utils/test-all $(STEPS)

# The second part of .ci/run.
.PHONY: test-ci
test-ci:
	@deps/install build test lint
	@utils/test-all --ci $(STEPS)

.PHONY: test-full
test-full: ## all the other tests: release build, sanitizers, more seeds; an hour or more
	@deps/install build test lint fuzz applications browser docs arm64
	@$(if $(REFERENCE_CC),WERROR=yes) utils/test-all --full $(STEPS)

.PHONY: test-package
test-package: ## the Debian package, the images and all else of make dist; needs root
	@deps/install build test released package dist test-package
	@$(SUBMAKE) -s -j$(CORES) BUILD=release programs
	@utils/build-released --second
	@pytest-3 tests/package $(ARGS)

.PHONY: test-fresh
test-fresh: ## make run and make test in fresh Debian trees; needs root (DEBIAN=13 STEPS=run)
	@deps/install build test test-fresh
	@tests/package/fresh $(addprefix --debian ,$(DEBIAN)) $(STEPS)

.PHONY: unit
unit: ## unit tests (ONLY=word for those whose name contains it)
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(TEST_BUILD) $(if $(ONLY),UNIT_ONLY=$(ONLY)) unit-programs
	@utils/run-cmocka --only "$(ONLY)" build/$(TEST_BUILD)/tests/unit

.PHONY: sim-scale
sim-scale:
	@$(SUBMAKE) -s -j$(CORES) BUILD=debug build/debug/tests/sim/failover/scale_test
	@TORC_SIM_SHARDS="$(or $(SHARDS),10 100 1000)" TORC_TEST_ONLY='costs*' build/debug/tests/sim/failover/scale_test

.PHONY: sim
sim: ## simulations (ONLY=word); make sim-scale measures many shards (SHARDS="10 300")
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(TEST_BUILD) sim-programs
	@utils/run-cmocka --only "$(ONLY)" build/$(TEST_BUILD)/tests/sim

.PHONY: tcl
tcl: ## behaviour tests (ARGS="--single unit/type/string")
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(BUILD) programs
	@tests/tcl/run --server $(OUT)/torc-server $(ARGS)

.PHONY: redis-suite
redis-suite: ## Redis's or Valkey's Tcl tests (SUITE=<a checkout> ARGS=unit/expire)
	@deps/install build test
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(BUILD) programs
	@tests/redis_suite/run --suite "$(SUITE)" --build $(OUT) $(ARGS)

.PHONY: asan ubsan
asan: ## unit and Tcl tests with AddressSanitizer and UBSan; make ubsan for UBSan alone
asan ubsan:
	@$(SUBMAKE) unit BUILD=$@
	@$(SUBMAKE) tcl BUILD=$@

.PHONY: fuzz
fuzz: ## run each fuzzer (FUZZ_SECONDS=60 ONLY=word); corpora stay in build/fuzz/corpus
	@deps/install build fuzz
	@$(SUBMAKE) -s -j$(CORES) BUILD=fuzz fuzz-programs
	@utils/run-fuzz --seconds "$(or $(FUZZ_SECONDS),60)" --only "$(ONLY)" build/fuzz

.PHONY: soak
soak: ## the longest runs: many seeds, planted bugs, fuzzers, old releases
	@deps/install build test fuzz applications released arm64
	@utils/test-all --soak $(STEPS)

.PHONY: cov
cov: ## unit and Tcl tests with coverage: lines reached, by folder and file
	@$(SUBMAKE) -s -j$(CORES) BUILD=cov unit-programs programs
	@find build/cov -name '*.gcda' -delete
	@utils/run-cmocka build/cov/tests/unit
	@if [ -x build/cov/torc-server ]; then tests/tcl/run --server build/cov/torc-server; fi
	@utils/coverage build/cov

.PHONY: unit-programs sim-programs fuzz-programs bench-programs
unit-programs: $(foreach test,$(UNIT_TESTS),$(if $(findstring $(or $(UNIT_ONLY),_test),$(test)),$(test)))
sim-programs: $(SIM_TESTS) $(PROXY_SIM_TESTS) $(SENTINEL_SIM_TESTS)
fuzz-programs: $(FUZZERS) $(PROXY_FUZZERS)
bench-programs: $(BENCH_PROGRAMS)

# --- measuring -----------------------------------------------------------------------------------------------------

-include tests/bench/bench.mk

.PHONY: help-bench
help-bench: ## list the benchmarks; make bench runs the main ones
	@$(call list_targets,18) tests/bench/bench.mk

# --- care ----------------------------------------------------------------------------------------------------------

.PHONY: check
check: ## format, layers, dependencies, generated files, docs and file sizes
	@deps/install build test lint
	@utils/check

.PHONY: format
format: ## lay out all C files by .clang-format
	@deps/install lint
	@utils/c-files | xargs -P$(CORES) -n8 clang-format-22 -i

TIDY_CFLAGS := $(CSTD) $(INCLUDE) $(LLHTTP_CFLAGS) -D_GNU_SOURCE -DTORC_DEBUG

.PHONY: lint
lint: $(GENERATED)
	@deps/install build test lint
	@utils/c-files '*.c' | xargs -P$(CORES) -n1 -I{} clang-tidy-22 --quiet {} -- $(TIDY_CFLAGS)

.PHONY: lint-added
lint-added: $(GENERATED) ## lint the files added since 0.1.0 (FILES="a.c b.py"); make lint for all C files
	@deps/install build test lint
	@utils/lint $(if $(filter no,$(WERROR)),--warn-only) --cflags '$(TIDY_CFLAGS)' $(FILES)

.PHONY: clean
clean: ## throw build/ away
	@rm -rf build

.PHONY: install
install: ## install to PREFIX=/usr/local below DESTDIR (REDIS_NAMES=no: only Torc's names)
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(BUILD) programs
	@$(PYTHON) packaging/install $(OUT) "$(PREFIX)" "$(DESTDIR)"
ifneq ($(REDIS_NAMES),no)
	@packaging/link-names "$(DESTDIR)$(PREFIX)/bin"
endif

.PHONY: docs
docs: ## build the manual as a website: build/docs/index.html
	@deps/install build docs
	@$(SUBMAKE) -s -j$(CORES) BUILD=$(BUILD) $(OUT)/torc-server
	@utils/website/build --build $(OUT) build/docs

.PHONY: deb
deb: ## build the Debian package: build/torc_<version>_<architecture>.deb
	@deps/install build docs package
ifeq ($(REUSE),yes)
	@$(SUBMAKE) -s -j$(CORES) BUILD=release programs
endif
	@TORC_COMMIT=$(TORC_COMMIT) packaging/make-deb

.PHONY: dist
dist: ## a release's package, archive, images and checksums in build/dist; needs root
	@test "$$(id -u)" = 0 || { echo "make dist needs root, for debootstrap and buildah." >&2; exit 1; }
	@deps/install dist
	@$(SUBMAKE) deb
	@TORC_COMMIT=$(TORC_COMMIT) packaging/make-dist

list_targets = awk -F ':.*\#\# ' '/^[a-z-]+:.*\#\# / { printf "make %-$(1)s  %s\n", $$1, $$2 }'

.PHONY: help
help:
	@$(call list_targets,12) Makefile

-include $(shell test -d $(OUT)/obj && find $(OUT)/obj -name '*.d')
