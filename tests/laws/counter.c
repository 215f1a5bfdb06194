/* A Valgrind tool that counts the instructions of all threads. It logs the address of its counter, which
 * meter.py reads while the program runs. Callgrind needs 10 ms for each reading, which is too slow here.
 *
 * With --steady, the program takes the same path however busy the machine is. Its clocks advance with its
 * instructions, and by each wait for events that times out. Its random bytes are the same in each run. */
#define VGO_linux 1
#ifdef __aarch64__
#define VGA_arm64       1
#define VGP_arm64_linux 1
#else
#define VGA_amd64       1
#define VGP_amd64_linux 1
#endif
#include <sys/syscall.h>
#include <time.h>
#include <valgrind/pub_tool_basics.h>
#include <valgrind/pub_tool_libcbase.h>
#include <valgrind/pub_tool_libcprint.h>
#include <valgrind/pub_tool_tooliface.h>

#define INSTRUCTIONS_PER_NS 2
#define NS_PER_S            1000000000ULL
#define TIMER_NS_MIN        (NS_PER_S / 100)
#define CLOCKS              16
#define THREADS             500 /* Valgrind's limit */

/* meter.py knows this layout. It needs no lock: Valgrind runs one thread at a time. */
static struct {
    ULong instructions;
    ULong timer_wakeups; /* with --steady: waits of TIMER_NS_MIN or more that timed out */
} counts;

/* --- steady clocks and random bytes --- */

static Bool steady;
static ULong waited_ns, call_began_ns[THREADS];

static ULong steady_ns(void) {
    return counts.instructions / INSTRUCTIONS_PER_NS + waited_ns;
}

/* Each clock starts at its first real reading. */
static void replace_time(UWord clock, struct timespec *time) {
    static ULong origin_ns[CLOCKS];
    Bool is_cpu = clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    ULong ns = steady_ns() - (is_cpu ? waited_ns : 0);
    if (origin_ns[clock] == 0) origin_ns[clock] = time->tv_sec * NS_PER_S + time->tv_nsec - ns;
    ns += origin_ns[clock];
    *time = (struct timespec){(Long)(ns / NS_PER_S), (Long)(ns % NS_PER_S)};
}

/* 0 for a system call that does not wait for events. */
static ULong timeout_ns(UInt call, const UWord *args) {
#ifdef __NR_epoll_wait
    if (call == __NR_epoll_wait) call = __NR_epoll_pwait;
#endif
    if (call == __NR_epoll_pwait) return (UInt)args[3] * (NS_PER_S / 1000);
    if (call != __NR_epoll_pwait2) return 0;
    const struct timespec *timeout = (const struct timespec *)args[3];
    return timeout->tv_sec * NS_PER_S + timeout->tv_nsec;
}

static void before_call(ThreadId thread, UInt call, UWord *args, UInt count) {
    call_began_ns[thread] = steady_ns();
}

static void after_call(ThreadId thread, UInt call, UWord *args, UInt count, SysRes result) {
    static UInt seed;
    if (!steady || sr_isError(result)) return;
    if (call == __NR_clock_gettime && args[0] < CLOCKS) {
        replace_time(args[0], (struct timespec *)args[1]);
    } else if (call == __NR_getrandom) {
        for (UWord i = 0; i < sr_Res(result); i++)
            ((UChar *)args[0])[i] = VG_(random)(&seed) >> 24;
    } else if (sr_Res(result) == 0) {
        ULong due_ns = call_began_ns[thread] + timeout_ns(call, args);
        counts.timer_wakeups += timeout_ns(call, args) >= TIMER_NS_MIN;
        if (due_ns > steady_ns()) waited_ns += due_ns - steady_ns();
    }
}

static void replace_cycle_counter(IRDirty *call) {
    if (VG_(strcmp)(call->cee->name, "amd64g_dirtyhelper_RDTSC") == 0)
        call->cee = mkIRCallee(0, "steady_ns", steady_ns);
}

/* --- counting --- */

static void emit_addition(IRSB *block, ULong count) {
    IRExpr *address = mkIRExpr_HWord((HWord)&counts.instructions);
    IRTemp before = newIRTemp(block->tyenv, Ity_I64), after = newIRTemp(block->tyenv, Ity_I64);
    IRExpr *sum = IRExpr_Binop(Iop_Add64, IRExpr_RdTmp(before), IRExpr_Const(IRConst_U64(count)));
    addStmtToIRSB(block, IRStmt_WrTmp(before, IRExpr_Load(Iend_LE, Ity_I64, address)));
    addStmtToIRSB(block, IRStmt_WrTmp(after, sum));
    addStmtToIRSB(block, IRStmt_Store(Iend_LE, address, IRExpr_RdTmp(after)));
}

/* Before each exit of a block, adds the instructions since the previous exit. */
static IRSB *instrument(VgCallbackClosure *closure, IRSB *original, const VexGuestLayout *layout,
                        const VexGuestExtents *extents, const VexArchInfo *host, IRType guest_word,
                        IRType host_word) {
    IRSB *block = deepCopyIRSBExceptStmts(original);
    ULong count = 0;
    for (Int i = 0; i < original->stmts_used; i++) {
        IRStmt *statement = original->stmts[i];
        if (statement->tag == Ist_IMark) count++;
        if (statement->tag == Ist_Dirty && steady) replace_cycle_counter(statement->Ist.Dirty.details);
        if (statement->tag == Ist_Exit && count > 0) {
            emit_addition(block, count);
            count = 0;
        }
        addStmtToIRSB(block, statement);
    }
    if (count > 0) emit_addition(block, count);
    return block;
}

static void start(void) {
    VG_(printf)("instruction counter at %p\n", (void *)&counts.instructions);
}

static void finish(Int status) {}

static Bool take_option(const HChar *option) {
    if (VG_(strcmp)(option, "--steady") != 0) return False;
    steady = True;
    return True;
}

static void print_usage(void) {}

static void declare(void) {
    VG_(details_name)("counter");
    VG_(details_description)("counts instructions");
    VG_(details_copyright_author)("Part of Torc's tests");
    VG_(details_bug_reports_to)("Torc");
    VG_(basic_tool_funcs)(start, instrument, finish);
    VG_(needs_command_line_options)(take_option, print_usage, print_usage);
    VG_(needs_syscall_wrapper)(before_call, after_call);
}

VG_DETERMINE_INTERFACE_VERSION(declare)
