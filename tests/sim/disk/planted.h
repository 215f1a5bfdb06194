/* Bugs that disk_test must find. Each wraps a function (with the linker's --wrap) and breaks one rule. */
#ifndef TORC_TESTS_SIM_DISK_PLANTED_H
#define TORC_TESTS_SIM_DISK_PLANTED_H

enum plant {
    PLANT_NONE,
    PLANT_SKIPPED_CHECKSUM, /* a record of the right length counts as sound */
    PLANT_LOST_WRITE_ERROR, /* a segment whose write has failed counts as stored */
    PLANT_EARLY_RETURN,     /* a cleaned segment is given back while a snapshot or a read still needs it */
    PLANT_KEPT_SPACE,       /* empty segments keep their blocks */
    PLANT_MISSED_PRE_IMAGE, /* a cold key is changed before a snapshot has its value */
    PLANT_STALE_READ,       /* a read is applied to a key that was overwritten meanwhile */
    PLANT_STALE_COPY,       /* a changed value of the same length leaves without a write */
    PLANT_BLOCKING_SCRIPT,  /* a script is not repeated, and stops the thread for each read */
    PLANT_NO_BACKPRESSURE,  /* writes do not wait for a slow disk */
    PLANTS
};

extern enum plant planted;

#endif
