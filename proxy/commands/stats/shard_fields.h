/* The fields of the servers' INFO that the proxy shows, and how it combines each. */
#ifndef TORC_PROXY_SHARD_FIELDS_H
#define TORC_PROXY_SHARD_FIELDS_H

enum field_rule {
    FIELD_SUM,
    FIELD_LIMIT,       /* a sum, but 0 (no limit) if any is 0 */
    FIELD_PER_MACHINE, /* a sum over one server of each host */
    FIELD_MAX,
    FIELD_MIN,
    FIELD_STATUS,  /* "ok" if all say so, else "err" */
    FIELD_WORD,    /* the word that all say, else "mixed" */
    FIELD_WORST,   /* the last of `words` that any says */
    FIELD_RATIO,   /* of / (to - less), of the combined fields with these names */
    FIELD_PERCENT, /* the same in percent */
};

struct shard_field {
    const char *section, *name;
    enum field_rule rule;
    bool has_human;   /* a twin with a unit follows it */
    bool is_optional; /* only some servers have it, so it is never made up */
    const char *of, *to, *less;
    const char *words; /* separated by blanks */
};

extern const struct shard_field shard_fields[];
extern const unsigned shard_field_count;

#endif
