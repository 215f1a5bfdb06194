/* torc-check --output: writes a copy of a snapshot in the format that another server reads. */
#ifndef TORC_UTILS_CONVERT_RDB_H
#define TORC_UTILS_CONVERT_RDB_H

struct convert_rdb {
    const char *output;    /* must not exist */
    bool for_valkey;       /* else for Redis; Torc reads both */
    int reader;            /* as the option rdb-reader */
    bool skip_unsupported; /* leave out what Torc cannot load, instead of failing */
};

/* Returns false, and leaves no output, if the snapshot is damaged or the copy cannot be written. */
bool convert_rdb_file(const struct convert_rdb *c, const char *path);

#endif
