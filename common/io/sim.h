/* The simulated outside: a world with its own clock, network, disks and helper threads, all driven by one
 * seed.
 *
 * Loops made with IO_ENGINE_SIM live in a world. Everything runs on one thread: sim_step takes the next event
 * in virtual time and runs the turn of the loop that it concerns. The same seed gives the same run, to the
 * byte; the trace proves it. What the kernel may do but rarely does, the world does all the time: it splits
 * what is sent and received, delays completions, reads the bytes of a send as late as it may, overwrites
 * receive buffers the moment they are returned, finishes helper jobs in any order, and resets connections
 * where the configuration says so. */
#ifndef TORC_SIM_H
#define TORC_SIM_H

#include "common/io/io.h"

struct sim_world;

/* Zeros are defaults; ranges are drawn from uniformly. */
struct sim_config {
    uint64_t seed;
    uint32_t latency_min_us, latency_max_us;    /* of a segment on the way (20, 400) */
    uint32_t operation_max_us;                  /* how late a completion may be (60) */
    uint32_t job_max_us;                        /* how long helper work takes (2,000) */
    uint32_t turn_max_us;                       /* how long a loop is busy with one turn (40) */
    uint32_t window_bytes;                      /* what a socket takes before its reader has read (64 KiB) */
    uint32_t recv_bytes_max, segment_bytes_max; /* pieces that are received and sent at once (8 KiB each) */
    uint32_t resets_per_million; /* segments that break their connection instead of arriving (0) */
    int64_t (*cpu_ns)(void);     /* a real clock that times the turns for sim_usage_of (none) */
    /* Replaces that of io_config. Here each receive takes a whole buffer, which real engines share. */
    uint32_t recv_buf_bytes;
};

struct sim_world *sim_create(const struct sim_config *config); /* copied */
void sim_destroy(struct sim_world **world);                    /* after its loops */

/* Loops made from now on stand on this machine, 1 to SIM_MACHINES - 1, whose address is 127.0.0.<machine>. At
 * first that is machine 1. */
#define SIM_MACHINES 16
void sim_place(struct sim_world *world, unsigned machine);
/* The link from one machine to another, in this direction alone. What is sent while it is cut, the end of a
 * connection included, arrives once it is whole, since TCP sends it again. To connect takes both directions,
 * and so does to send more than a little. */
void sim_link_cut(struct sim_world *world, unsigned from, unsigned to, bool cut);
/* The same of all links that a machine has, whatever else is said of them. */
void sim_unplug(struct sim_world *world, unsigned machine, bool unplugged);
/* Everything takes so much longer on it, from now on. */
void sim_link_delay(struct sim_world *world, unsigned from, unsigned to, uint32_t delay_us);

/* Makes `turn` the body of this loop's endless loop: it calls io_turn once and then does its work. A loop
 * without one only moves when it is turned by hand. */
void sim_set_turn(struct io *io, void (*turn)(void *owner), void *owner);

/* Runs the next turn that is due. False: nothing will ever happen again. */
bool sim_step(struct sim_world *world);
/* Runs until virtual time `until_us`; the clock stands there at the end. */
void sim_run_until(struct sim_world *world, int64_t until_us);

int64_t sim_now_us(const struct sim_world *world);
uint64_t sim_trace(const struct sim_world *world);  /* hash over everything that happened so far */
uint64_t sim_events(const struct sim_world *world); /* and how much that was */

/* What the loops of one machine have done so far. */
struct sim_usage {
    uint64_t sends, bytes; /* a send holds all that a turn has written to one connection */
    uint64_t connections;  /* that it has opened, and that were accepted */
    uint64_t cpu_ns;
};
struct sim_usage sim_usage_of(const struct sim_world *world, unsigned machine);

/* SIGSTOP and SIGCONT of the process that the loop is: while it stands, it takes no turn. Its kernel goes on:
 * connections are made, and what is sent to it waits in its sockets. */
void sim_stop(struct io *io, bool stopped);
/* The cable is cut: neither side hears anything more of this connection, nor its end. What is on its way
 * still arrives; what is sent later goes nowhere, until the sender's window is full. */
struct io_stream;
void sim_cut(struct io_stream *s);
/* The same, but the other side sees a reset, as if a firewall between them had dropped the connection. */
void sim_reset_peer(struct io_stream *s);

/* What a power cut leaves: every file as it was at its last sync, and only names that were made durable. */
void sim_disk_crash(struct io *io);
/* The same of a disk that had worked on: of what was written since the last sync some sectors are there and
 * others are not, in no order, and the latest names are there or are not. */
void sim_disk_crash_torn(struct io *io);

/* What the end of the process leaves: everything that was written; open descriptors are gone. */
void sim_disk_kill(struct io *io);

/* The two loops exchange their disks: a machine outlives the process that ran on it. */
void sim_disk_swap(struct io *a, struct io *b);

/* Calls of one kind fail with `error` (an errno), `count` of them after the next `after`. A write that fails
 * has written some of its bytes; a sync that fails loses what was not synced before, for good, although reads
 * show it. */
enum sim_disk_call {
    SIM_DISK_OPEN, /* that makes a file */
    SIM_DISK_WRITE,
    SIM_DISK_SYNC,
    SIM_DISK_TRUNCATE,
    SIM_DISK_RENAME,
    SIM_DISK_SYNC_DIR,
    SIM_DISK_CALLS
};
void sim_disk_fail(struct io *io, enum sim_disk_call call, int error, unsigned after, unsigned count);
/* No more than so many bytes fit on it: ENOSPC for a write that needs more. 0: no limit. */
void sim_disk_limit(struct io *io, size_t bytes);
/* While it is off, every call fails with EIO: for what is left of a server whose machine lost its power. */
void sim_disk_switch(struct io *io, bool on);
/* While it stands still, no job starts: those of either lane may write. */
void sim_disk_stand_still(struct io *io, bool still);

/* Faults of scratch files: those with O_DIRECT that lose their names before their first write, as the file of
 * values does. A bad block fails each read in the same way, until the faults are set again. Zeros are no
 * faults. */
struct sim_scratch_faults {
    uint32_t delay_max_us;   /* of each job of IO_LANE_VALUES, besides job_max_us */
    unsigned unreadable;     /* blocks in a thousand that give EIO */
    unsigned garbled;        /* that have some wrong bits */
    unsigned misplaced;      /* that give the bytes of another block */
    unsigned failing_writes; /* writes in a thousand that end with EIO, after some of their blocks */
    size_t bytes_max;        /* a write gives ENOSPC if the files would take more */
};
void sim_scratch_set_faults(struct io *io, struct sim_scratch_faults faults);

struct sim_scratch_usage {
    size_t size, bytes;                /* of all such files: with their holes, and without */
    int64_t bad_read_us, bad_write_us; /* when a fault was last met; 0: never */
};
struct sim_scratch_usage sim_scratch_usage(struct io *io);

#endif
