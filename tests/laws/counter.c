/* A Valgrind tool that counts the instructions of all threads. It logs the address of its counter, which
 * meter.py reads while the program runs. Callgrind needs 10 ms for each reading, which is too slow here. */
#define VGO_linux 1
#ifdef __aarch64__
#define VGA_arm64       1
#define VGP_arm64_linux 1
#else
#define VGA_amd64       1
#define VGP_amd64_linux 1
#endif
#include <valgrind/pub_tool_basics.h>
#include <valgrind/pub_tool_libcprint.h>
#include <valgrind/pub_tool_tooliface.h>

static ULong instructions; /* needs no lock: Valgrind runs one thread at a time */

static void emit_addition(IRSB *block, ULong count) {
    IRExpr *address = mkIRExpr_HWord((HWord)&instructions);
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
    VG_(printf)("instruction counter at %p\n", (void *)&instructions);
}

static void finish(Int status) {}

static void declare(void) {
    VG_(details_name)("counter");
    VG_(details_description)("counts instructions");
    VG_(details_copyright_author)("Part of Torc's tests");
    VG_(details_bug_reports_to)("Torc");
    VG_(basic_tool_funcs)(start, instrument, finish);
}

VG_DETERMINE_INTERFACE_VERSION(declare)
