/* The exceptions. What stands here is what the spec cannot know: which commands would end the test, which
 * lines of a command are safe to send, and which replies depend on the moment or on chance.
 */
#include "tests/differential/rules.h"
#include "commands/command_ids.h"
#include "common/base/panic.h"
#include <string.h>

#define FORMS(...) ((const char *const[]){__VA_ARGS__, NULL})

struct exception {
    const char *name;
    int weight;  /* -1: as usual */
    int compare; /* enum compare_mode; -1: as the spec's tips say */
    enum generate_mode generate;
    const char *const *forms;
    const char *reason;
};

static const struct exception exceptions[] = {
    /* they depend on the moment */
    {"ttl", -1, COMPARE_TIME, GENERATE_GRAMMAR, NULL, NULL},
    {"pttl", -1, COMPARE_TIME, GENERATE_GRAMMAR, NULL, NULL},
    {"expiretime", -1, COMPARE_TIME, GENERATE_GRAMMAR, NULL, NULL},
    {"pexpiretime", -1, COMPARE_TIME, GENERATE_GRAMMAR, NULL, NULL},
    {"object|idletime", -1, COMPARE_TIME, GENERATE_SCRIPT, NULL, NULL},
    /* tips call these nondeterministic, which they are not between two servers of the same configuration */
    {"object|encoding", 20, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"object|freq", -1, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"object|refcount", -1, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    /* chance; generate.c puts the reply to check against before them */
    {"randomkey", 2, COMPARE_RANDOM_KEY, GENERATE_SCRIPT, NULL, NULL},
    {"hrandfield", 10, COMPARE_RANDOM_FIELDS, GENERATE_SCRIPT, NULL, NULL},
    {"srandmember", 10, COMPARE_RANDOM_FIELDS, GENERATE_SCRIPT, NULL, NULL},
    {"zrandmember", 10, COMPARE_RANDOM_FIELDS, GENERATE_SCRIPT, NULL, NULL},
    {"spop", 6, COMPARE_UNORDERED, GENERATE_SCRIPT, NULL, NULL},
    {"dbsize", 2, COMPARE_EXACT, GENERATE_SCRIPT, NULL, NULL},
    /* cursors are each server's own: full iterations are compared by STEP_SCAN */
    {"scan", 3, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"hscan", 3, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"sscan", 3, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"zscan", 3, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    /* ids are given, or come from the other ones: nothing is left to the clock */
    {"xadd", 40, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xtrim", 8, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xdel", 8, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xsetid", 1, COMPARE_EXACT, GENERATE_SCRIPT, NULL, NULL},
    {"xgroup|destroy", 2, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xread", 12, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xreadgroup", 30, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"xclaim", 16, COMPARE_EXACT, GENERATE_SCRIPT, NULL, NULL},
    {"xautoclaim", 16, COMPARE_EXACT, GENERATE_SCRIPT, NULL, NULL},
    {"xpending", 16, COMPARE_STREAM, GENERATE_GRAMMAR, NULL, NULL},
    {"xinfo|stream", 16, COMPARE_STREAM, GENERATE_GRAMMAR, NULL, NULL},
    {"xinfo|groups", 16, COMPARE_STREAM, GENERATE_SCRIPT, NULL, NULL},
    {"xinfo|consumers", 16, COMPARE_STREAM, GENERATE_GRAMMAR, NULL, NULL},
    {"flushall", 0, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"flushdb", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"swapdb", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"bitfield", -1, -1, GENERATE_SCRIPT, NULL, NULL},
    {"keys", 3, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"lcs", 4, -1, GENERATE_GRAMMAR, NULL, NULL},

    {"multi", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"exec", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"discard", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"watch", 12, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"unwatch", 2, -1, GENERATE_GRAMMAR, NULL, NULL},

    /* subscribers are sessions of their own */
    {"subscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"psubscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"ssubscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"unsubscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"punsubscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"sunsubscribe", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"pubsub|channels", -1, COMPARE_UNORDERED, GENERATE_GRAMMAR, NULL, NULL},
    {"pubsub|shardchannels", -1, COMPARE_UNORDERED, GENERATE_GRAMMAR, NULL, NULL},

    {"geosearch", -1, COMPARE_SEARCH, GENERATE_GRAMMAR, NULL, NULL},
    {"georadius", -1, COMPARE_SEARCH, GENERATE_GRAMMAR, NULL, NULL},
    {"georadius_ro", -1, COMPARE_SEARCH, GENERATE_GRAMMAR, NULL, NULL},
    {"georadiusbymember", -1, COMPARE_SEARCH, GENERATE_GRAMMAR, NULL, NULL},
    {"georadiusbymember_ro", -1, COMPARE_SEARCH, GENERATE_GRAMMAR, NULL, NULL},

    {"sort", -1, COMPARE_SORT, GENERATE_SCRIPT, NULL, NULL},
    {"sort_ro", -1, COMPARE_SORT, GENERATE_SCRIPT, NULL, NULL},

    /* Redis cannot copy vector sets, so they have keys that other commands leave alone. No scores tie. No
       VADD changes an element, which Redis would not replicate. */
    {"vadd", 60, -1, GENERATE_FORMS,
     FORMS("vadd vs0 values 2 1 2 a", "vadd vs0 values 2 -3 1 b setattr {\"n\":1}",
           "vadd vs0 values 2 5 1 c ef 9", "vadd vs0 values 1 1 a",
           "vadd vs1 reduce 2 values 3 1 2 4 a noquant m 4", "vadd vs2 fp32 abcdefgh a bin",
           "vadd vs2 fp32 abc a", "vadd vs2 values 1 1 a x"),
     NULL},
    {"vsim", -1, -1, GENERATE_FORMS,
     FORMS("vsim vs0 ele a withscores withattribs nothread", "vsim vs0 values 2 1 0 count 2 nothread",
           "vsim vs0 ele b filter .n>0 nothread", "vsim vs0 ele c epsilon 0.5 truth nothread",
           "vsim vs1 values 3 1 1 1 nothread", "vsim vs2 ele a count 0"),
     NULL},
    {"vrem", -1, -1, GENERATE_FORMS, FORMS("vrem vs0 a", "vrem vs0 b", "vrem vs2 a"), NULL},
    {"vemb", -1, -1, GENERATE_FORMS,
     FORMS("vemb vs0 a", "vemb vs0 b raw", "vemb vs1 a", "vemb vs2 a raw", "vemb vs2 a x"), NULL},
    {"vsetattr", -1, -1, GENERATE_FORMS, FORMS("vsetattr vs0 a {\"n\":2}", "vsetattr vs0 c x"), NULL},
    {"vgetattr", -1, -1, GENERATE_FORMS, FORMS("vgetattr vs0 a", "vgetattr vs0 b"), NULL},
    {"vrange", -1, -1, GENERATE_FORMS,
     FORMS("vrange vs0 - +", "vrange vs0 (a [c 1", "vrange vs0 [a (c", "vrange vs0 + -"), NULL},
    {"vrandmember", -1, -1, GENERATE_FORMS,
     FORMS("vrandmember vs1", "vrandmember vs2 -3", "vrandmember vs2 3"), NULL},
    {"vcard", -1, -1, GENERATE_FORMS, FORMS("vcard vs0", "vcard string0"), NULL},
    {"vismember", -1, -1, GENERATE_FORMS, FORMS("vismember vs0 a", "vismember string0 a"), NULL},
    {"vdim", -1, -1, GENERATE_FORMS, FORMS("vdim vs0", "vdim vs1"), NULL},
    /* Redis draws the levels of its graph at random. */
    {"vinfo", -1, -1, GENERATE_FORMS, FORMS("vinfo vs3"), NULL},
    {"vlinks", -1, -1, GENERATE_FORMS, FORMS("vlinks vs0 z", "vlinks vs3 a withscores"), NULL},

    /* RedisBloom reads options by their first letters, and allocates any size. A decay of 1 leaves nothing to
     * chance, and a high compression keeps a t-digest exact. */
    {"bf.reserve", -1, -1, GENERATE_FORMS,
     FORMS("bf.reserve bf0 0.1 2", "bf.reserve bf1 0.9 5 nonscaling", "bf.reserve bf2 1e-9 1 expansion 3",
           "bf.reserve bf3 1 1", "bf.reserve bf3 0.1 0", "bf.reserve bf3 0.1 1 expansion",
           "bf.reserve bf3 0.1 1 nonscaling expansion 1"),
     NULL},
    {"bf.insert", -1, -1, GENERATE_FORMS,
     FORMS("bf.insert bf0 capacity 3 error 0.2 items a b",
           "bf.insert bf1 expansion 0 capacity 2 items c d e f", "bf.insert bf2 nocreate items g",
           "bf.insert bf3 CAP 2 err 0.1 ex 3 non i a b c", "bf.insert bf3 error 2 items a",
           "bf.insert bf3 capacity 1", "bf.insert bf3 x y"),
     NULL},
    {"bf.loadchunk", -1, -1, GENERATE_FORMS,
     FORMS("bf.loadchunk bf0 4 abc", "bf.loadchunk bf1 1 abc", "bf.loadchunk bf2 99999 a",
           "bf.loadchunk bf3 x a"),
     NULL},
    {"cf.reserve", -1, -1, GENERATE_FORMS,
     FORMS("cf.reserve cf0 4", "cf.reserve cf1 9 bucketsize 3 expansion 0",
           "cf.reserve cf2 2 bucketsize 1 expansion 3 maxiterations 2", "cf.reserve cf3 3",
           "cf.reserve cf3 9 bucketsize 256", "cf.reserve cf3 9 expansion x"),
     NULL},
    {"cf.insert", -1, -1, GENERATE_FORMS,
     FORMS("cf.insert cf0 capacity 4 items a b a", "cf.insert cf1 nocreate items c d e",
           "cf.insert cf2 cap 8 it a", "cf.insert cf2 capacity 1 items a", "cf.insert cf3 nocreate items"),
     NULL},
    {"cf.insertnx", -1, -1, GENERATE_FORMS,
     FORMS("cf.insertnx cf0 capacity 4 items a f f", "cf.insertnx cf1 nocreate items g h i",
           "cf.insertnx cf2 x y"),
     NULL},
    {"cf.scandump", -1, -1, GENERATE_FORMS,
     FORMS("cf.scandump cf0 0", "cf.scandump cf0 1", "cf.scandump cf1 1", "cf.scandump cf2 0",
           "cf.scandump cf2 1", "cf.scandump cf3 -1", "cf.scandump cf3 999999"),
     NULL},
    {"cf.loadchunk", -1, -1, GENERATE_FORMS,
     FORMS("cf.loadchunk cf3 4 abc", "cf.loadchunk cf1 1 abc", "cf.loadchunk cf2 2 abc",
           "cf.loadchunk cf3 0 a"),
     NULL},
    {"cms.initbydim", 60, -1, GENERATE_FORMS,
     FORMS("cms.initbydim cms0 8 3", "cms.initbydim cms1 8 3", "cms.initbydim cms3 0 1",
           "cms.initbydim cms3 1 x"),
     NULL},
    {"cms.initbyprob", -1, -1, GENERATE_FORMS,
     FORMS("cms.initbyprob cms2 0.25 0.125", "cms.initbyprob cms3 0.01 0.001", "cms.initbyprob cms3 1 0.1"),
     NULL},
    {"cms.merge", -1, -1, GENERATE_FORMS,
     FORMS("cms.merge cms0 2 cms1 cms2", "cms.merge cms1 2 cms1 cms0 weights 2 -1",
           "cms.merge cms2 1 cms2 weights 0", "cms.merge cms0 1 cms3", "cms.merge cms0 2 cms1",
           "cms.merge cms0 1 cms1 weights"),
     NULL},
    {"topk.reserve", 60, -1, GENERATE_FORMS,
     FORMS("topk.reserve topk0 3 4 2 1", "topk.reserve topk1 9 50 3 1", "topk.reserve topk2 1 1 1 1",
           "topk.reserve topk3 0", "topk.reserve topk3 1 1 1 2"),
     NULL},
    {"topk.incrby", -1, -1, GENERATE_FORMS,
     FORMS("topk.incrby topk0 a 3 b 2", "topk.incrby topk1 c 0 d 100", "topk.incrby topk2 a 2 b 100001"),
     NULL},
    {"topk.list", -1, -1, GENERATE_FORMS,
     FORMS("topk.list topk0", "topk.list topk1 withcount", "topk.list topk2 withcount", "topk.list topk3 x"),
     NULL},
    {"tdigest.create", 60, -1, GENERATE_FORMS,
     FORMS("tdigest.create tdigest0 compression 9000", "tdigest.create tdigest1 compression 8000",
           "tdigest.create tdigest2 compression 0", "tdigest.create tdigest2 x 1"),
     NULL},
    {"tdigest.add", -1, -1, GENERATE_FORMS,
     FORMS("tdigest.add tdigest0 1 2 3", "tdigest.add tdigest0 -7.5 100", "tdigest.add tdigest1 0 0 2.25",
           "tdigest.add tdigest1 1 inf", "tdigest.add tdigest2 5 x"),
     NULL},
    {"tdigest.merge", -1, -1, GENERATE_FORMS,
     FORMS("tdigest.merge tdigest2 2 tdigest0 tdigest1 override",
           "tdigest.merge tdigest3 1 tdigest0 compression 9999", "tdigest.merge tdigest3 2 tdigest0",
           "tdigest.merge tdigest3 1 tdigest0 x"),
     NULL},
    {"tdigest.trimmed_mean", -1, -1, GENERATE_FORMS,
     FORMS("tdigest.trimmed_mean tdigest0 0.1 0.9", "tdigest.trimmed_mean tdigest2 0 0.5",
           "tdigest.trimmed_mean tdigest1 1 0", "tdigest.trimmed_mean tdigest1 0 2"),
     NULL},
    {"tdigest.info", 2, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},

    /* numbers of our own */
    {"memory|usage", 2, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    /* they put a server under sentinels */
    {"guard|found", 0, -1, GENERATE_NEVER, NULL, "tests/guard sends it"},
    {"guard|adopt", 0, -1, GENERATE_NEVER, NULL, "tests/guard sends it"},
    {"guard|refuse", 0, -1, GENERATE_NEVER, NULL, "tests/guard sends it"},
    {"guard|detach", 0, -1, GENERATE_NEVER, NULL, "tests/guard sends it"},
    {"guard|share", 0, -1, GENERATE_NEVER, NULL, "tests/failover sends it"},
    {"guard|sync", 0, -1, GENERATE_NEVER, NULL, "tests/failover sends it"},
    {"cluster|fetchslots", 0, -1, GENERATE_NEVER, NULL, "tests/migration sends it"},
    {"cluster|transaction", 0, -1, GENERATE_NEVER, NULL, "tests/transactions sends it"},
    {"cluster|transactions", 0, -1, GENERATE_NEVER, NULL, "tests/transactions sends it"},
    {"cluster|outcome", 0, -1, GENERATE_NEVER, NULL, "tests/transactions sends it"},
    {"cluster|resolve", 0, -1, GENERATE_NEVER, NULL, "tests/transactions sends it"},
    {"guard|promise", 0, -1, GENERATE_NEVER, NULL, "tests/failover sends it"},
    {"guard|report", 0, -1, GENERATE_NEVER, NULL, "tests/failover sends it"},
    {"guard|backup", 0, -1, GENERATE_NEVER, NULL, "sentinels send it to a guarded server"},
    {"guard|watch", 0, -1, GENERATE_NEVER, NULL, "tests/guard sends it"},
    {"guard|probe", 0, -1, GENERATE_NEVER, NULL, "tests/tcl and sentinels send it"},
    {"verify|begin", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|keys", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|leaves", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|record", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|repair", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|resync", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"verify|status", 0, -1, GENERATE_NEVER, NULL, "tests/repair sends it"},
    {"transfer|schedule", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|lease", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|drain", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|hold", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|import", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|save", 0, -1, GENERATE_NEVER, NULL, "tests/backup sends it"},
    {"transfer|claim", 0, -1, GENERATE_NEVER, NULL, "tests/operations sends it"},
    {"transfer|mark", 0, -1, GENERATE_NEVER, NULL, "tests/operations sends it"},
    {"transfer|unmark", 0, -1, GENERATE_NEVER, NULL, "tests/operations sends it"},
    /* users: 7.2 describes them by more words than 7.0, and keeps their rules in another order */
    {"acl|setuser", 1, -1, GENERATE_FORMS,
     FORMS("acl setuser a off >x ~k* +get", "acl setuser a reset", "acl setuser b off ~* &* +@all",
           "acl setuser b nix", "acl setuser a +@hash -hget (+get ~a)", "acl setuser a %R~x %W~y",
           "acl setuser a +nix", "acl setuser a +config|nix", "acl setuser a +config|get|x",
           "acl setuser a %X~y", "acl setuser a (+get", "acl setuser a resetkeys ~* ~a",
           "acl setuser a allchannels &a", "acl setuser a #12", "acl setuser a <nix"),
     NULL},
    {"acl|deluser", 1, -1, GENERATE_FORMS,
     FORMS("acl deluser a b", "acl deluser default", "acl deluser nobody"), NULL},
    {"acl|getuser", 1, COMPARE_SCHEMA, GENERATE_FORMS, FORMS("acl getuser default", "acl getuser nobody"),
     NULL},
    {"acl|list", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"acl|genpass", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"acl|cat", 1, -1, GENERATE_FORMS, FORMS("acl cat", "acl cat nix", "acl cat hash x"), NULL},
    {"acl|log", 1, -1, GENERATE_FORMS, FORMS("acl log reset", "acl log 0", "acl log x"), NULL},
    {"acl|dryrun", 1, -1, GENERATE_FORMS,
     FORMS("acl dryrun default get a", "acl dryrun nobody get a", "acl dryrun default nix",
           "acl dryrun default config get x"),
     NULL},
    {"acl|load", 0, -1, GENERATE_GRAMMAR, NULL, "there is no ACL file: only the refusal is compared"},
    {"acl|save", 0, -1, GENERATE_GRAMMAR, NULL, "there is no ACL file: only the refusal is compared"},
    /* invalidations come when they like: the Tcl tests turn tracking on */
    {"client|tracking", 1, -1, GENERATE_FORMS,
     FORMS("client tracking off", "client tracking on optin optout", "client tracking on prefix a",
           "client tracking on bcast optin", "client tracking on bcast prefix a prefix ab",
           "client tracking on redirect 99999999", "client tracking maybe"),
     NULL},
    {"client|caching", 1, -1, GENERATE_FORMS, FORMS("client caching yes", "client caching maybe"),
     "it is refused without tracking, which the Tcl tests turn on"},
    {"client|id", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"client|info", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"client|list", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("client list", "client list type normal", "client list type PUBSUB", "client list type replica",
           "client list type x", "client list id 1 2 3", "client list id x", "client list id",
           "client list foo bar"),
     NULL},
    {"client|kill", 1, -1, GENERATE_FORMS,
     FORMS("client kill id 99999999", "client kill id 0", "client kill id x", "client kill addr 1.2.3.4:5",
           "client kill laddr 1.2.3.4:5", "client kill user nobody", "client kill type master",
           "client kill type x", "client kill 1.2.3.4:5", "client kill skipme x",
           "client kill id 99999999 skipme no", "client kill addr 1.2.3.4:5 type normal", "client kill addr",
           "client kill foo bar"),
     NULL},
    /* nothing may stand still: what waits is written by hand */
    {"client|pause", 1, -1, GENERATE_FORMS,
     FORMS("client pause 0", "client pause 0 WRITE", "client pause 0 all", "client pause x",
           "client pause -1", "client pause 1 some", "client pause", "client pause 0 all x",
           "client pause 1.5"),
     NULL},
    {"wait", 1, -1, GENERATE_FORMS,
     FORMS("wait 0 0", "wait -1 0", "wait 0 5", "wait x 1", "wait 1 x", "wait 1 -1", "wait 1", "wait 1 1"),
     NULL},
    {"waitaof", 1, -1, GENERATE_FORMS,
     FORMS("waitaof 0 0 0", "waitaof 1 0 0", "waitaof 2 0 0", "waitaof 0 -1 0", "waitaof 0 0 x",
           "waitaof 0 1 1"),
     NULL},
    /* roles do not change here, and a stream is no reply: tests/interop/exchange has both */
    {"psync", 0, -1, GENERATE_NEVER, NULL,
     "it makes the connection a stream; the exchange with Redis sends it"},
    {"sync", 0, -1, GENERATE_NEVER, NULL,
     "it makes the connection a stream; the exchange with Redis sends it"},
    {"replconf", 0, -1, GENERATE_FORMS, FORMS("replconf foo bar", "replconf foo"),
     "it is said between servers; only the refusal is compared"},
    {"replicaof", 1, -1, GENERATE_FORMS,
     FORMS("replicaof no one", "replicaof 127.0.0.1 x", "replicaof 127.0.0.1 70000", "replicaof no"), NULL},
    {"slaveof", 1, -1, GENERATE_FORMS, FORMS("slaveof NO one", "slaveof 127.0.0.1 -1"), NULL},
    {"failover", 1, -1, GENERATE_FORMS,
     FORMS("failover", "failover abort", "failover to 127.0.0.1", "failover to 127.0.0.1 1 force",
           "failover timeout 0", "failover timeout x", "failover foo", "failover to 127.0.0.1 x"),
     "there are no replicas; only the refusal is compared"},
    {"client|reply", 0, -1, GENERATE_SCRIPT, NULL, NULL},
    {"client|no-evict", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"hello", 2, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("hello", "hello 2", "hello 3", "hello 3", "hello 4", "hello 1", "hello x", "hello 3 setname a",
           "hello 2 SETNAME b", "hello 3 auth default x", "hello 3 auth default", "hello 2 auth nobody x",
           "hello 3 setname", "hello 2 foo", "hello 3 auth default x setname c"),
     NULL},
    {"auth", 1, -1, GENERATE_FORMS,
     FORMS("auth x", "auth default x", "auth nobody x", "auth default x y", "auth"), NULL},
    {"reset", 1, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"quit", 0, -1, GENERATE_NEVER, NULL, "it ends the connection; edges.c sends it"},
    {"command", 0, COMPARE_SCHEMA, GENERATE_FORMS, FORMS("command"), NULL},
    {"module|list", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"command|count", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"command|docs", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("command docs", "command docs get set", "command docs nosuch", "command docs config|get"), NULL},
    {"command|info", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("command info", "command info get nosuch config|get", "command info GETEX"), NULL},
    {"command|list", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("command list", "command list filterby aclcat hash", "command list filterby module json",
           "command list filterby pattern h*", "command list filterby foo x", "command list filterby"),
     NULL},
    {"command|getkeys", 3, -1, GENERATE_SCRIPT, NULL, NULL},
    {"command|getkeysandflags", 3, -1, GENERATE_SCRIPT, NULL, NULL},
    {"config|get", 1, -1, GENERATE_FORMS,
     FORMS("config get maxmemory", "config get hash-max-*", "config get hash-max-ziplist-entries",
           "config get notify-keyspace-events", "config get nosuch", "config get MAXMEMORY-POLICY maxmemory",
           "config get proto-max-bulk-len", "config get databases save", "config get slowlog-[lm]*"),
     NULL},
    {"config|set", 1, -1, GENERATE_FORMS,
     FORMS("config set hash-max-listpack-entries 6", "config set hash-max-listpack-entries 512",
           "config set hash-max-listpack-value 20", "config set hash-max-ziplist-value 64",
           "config set hash-max-listpack-entries -1", "config set hash-max-listpack-entries x",
           "config set hll-sparse-max-bytes 60", "config set hll-sparse-max-bytes 3000",
           "config set nosuch 1", "config set maxmemory 0", "config set maxmemory-policy foo",
           "config set hash-max-listpack-value 64 hash-max-listpack-entries 10",
           "config set hash-max-listpack-value 10 hash-max-listpack-value 20", "config set databases 4",
           "config set notify-keyspace-events q", "config set slowlog-max-len 128", "config set hz 10",
           "config set latency-tracking maybe", "config set maxmemory"),
     NULL},
    {"config|rewrite", 0, -1, GENERATE_GRAMMAR, NULL,
     "there is no configuration file: only the refusal is compared"},
    {"config|resetstat", 0, -1, GENERATE_GRAMMAR, NULL, NULL},
    {"save", 0, -1, GENERATE_FORMS, FORMS("save x"), "it writes a file; only the refusal is compared"},
    {"bgsave", 0, -1, GENERATE_FORMS, FORMS("bgsave x", "bgsave schedule x"),
     "it writes a file, in its own time; only the refusal is compared"},
    {"migrate", 0, -1, GENERATE_FORMS, FORMS("migrate 127.0.0.1 1 key 0"),
     "it waits for another server; the Tcl tests and the exchange with Redis send it"},
    {"bgrewriteaof", 0, -1, GENERATE_NEVER, NULL, "it writes a file, in its own time; the Tcl tests send it"},
    {"httl", 2, COMPARE_FIELD_TIMES, GENERATE_SCRIPT, NULL, NULL},
    {"hpttl", 2, COMPARE_FIELD_TIMES, GENERATE_SCRIPT, NULL, NULL},
    {"hexpiretime", 2, COMPARE_FIELD_TIMES, GENERATE_SCRIPT, NULL, NULL},
    {"hpexpiretime", 2, COMPARE_FIELD_TIMES, GENERATE_SCRIPT, NULL, NULL},
    {"role", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL,
     NULL}, /* since 7.2 the offset rises without replicas */
    {"lastsave", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"debug", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("debug set-active-expire 1", "debug sleep 0", "debug set-active-expire 0", "debug nosuch",
           "debug object nosuchkey", "debug digest-value nosuchkey"),
     NULL},
    {"info", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("info", "info server", "info all", "info everything", "info default keyspace", "info nosuch",
           "info commandstats errorstats"),
     NULL},
    {"memory|stats", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"memory|doctor", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"memory|malloc-stats", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"memory|bigkeys", 1, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("memory bigkeys", "memory bigkeys count 3", "memory bigkeys type zset count 2",
           "memory bigkeys type nosuch", "memory bigkeys count 0"),
     NULL},
    {"memory|hotkeys", 1, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("memory hotkeys", "memory hotkeys count 3", "memory hotkeys count x"), NULL},
    /* what took long, and when, is each server's own */
    {"slowlog|get", 1, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("slowlog get", "slowlog get 3", "slowlog get -1", "slowlog get 0", "slowlog get -2",
           "slowlog get x", "slowlog get 1 2"),
     NULL},
    {"slowlog|len", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"commandlog|get", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"commandlog|len", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"hotkeys|start", 1, -1, GENERATE_FORMS,
     FORMS("hotkeys start metrics 1 cpu", "hotkeys start METRICS 2 net cpu count 3 sample 2",
           "hotkeys start metrics 1 net count 0", "hotkeys start metrics 2 cpu", "hotkeys start metrics 1 x",
           "hotkeys start metrics 1 cpu slots 1 5", "hotkeys start metrics 1 cpu duration -1",
           "hotkeys start count 3"),
     NULL},
    {"hotkeys|get", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"trimslots", 0, -1, GENERATE_GRAMMAR, NULL,
     "cluster support is off on both sides: only the refusal is compared"},
    {"latency|latest", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"latency|history", 1, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("latency history command", "latency history nosuch"), NULL},
    {"latency|graph", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("latency graph nosuch", "latency graph command"),
     "no event is slow: only the refusal is compared"},
    {"latency|reset", 1, -1, GENERATE_FORMS, FORMS("latency reset nosuch", "latency reset a b"), NULL},
    {"latency|doctor", 0, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"latency|histogram", 1, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("latency histogram get set", "latency histogram config", "latency histogram nosuch"), NULL},
    {"monitor", 0, -1, GENERATE_NEVER, NULL,
     "a feed ends the exchange of commands and replies; the Tcl tests read it"},
    {"lolwut", 0, COMPARE_SCHEMA, GENERATE_FORMS,
     FORMS("lolwut", "lolwut version 5", "lolwut version 6", "lolwut version 5 10 2 2", "lolwut version x"),
     NULL},
    {"eval", 40, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"eval_ro", 4, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"evalsha", 4, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"fcall", 10, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"fcall_ro", 10, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"function|load", 4, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"function|flush", 0, COMPARE_EXACT, GENERATE_GRAMMAR, NULL, NULL},
    {"function|dump", 1, COMPARE_SCHEMA, GENERATE_GRAMMAR, NULL, NULL},
    {"function|restore", 1, COMPARE_EXACT, GENERATE_FORMS,
     FORMS("function restore x", "function restore x flush", "function restore x y", "function restore"),
     "only the refusal is compared; the exchange with Redis brings what both made"},
    {"function|kill", 0, COMPARE_EXACT, GENERATE_GRAMMAR, NULL,
     "no script is slow here; the Tcl tests send it"},
    {"script|debug", 0, -1, GENERATE_NEVER, NULL, "Redis refuses it in a pipeline; the Tcl tests send it"},
    {"script|show", 0, -1, GENERATE_NEVER, NULL, "Redis has no such command; the Tcl tests send it"},
    {"script|kill", 0, COMPARE_EXACT, GENERATE_GRAMMAR, NULL,
     "no script is slow here; the Tcl tests send it"},
    {"pfdebug", 2, -1, GENERATE_SCRIPT, NULL, NULL},
    {"pfselftest", 0, -1, GENERATE_NEVER, NULL, "it takes Redis seconds; the Tcl tests send it"},
    {"shutdown", 0, -1, GENERATE_NEVER, NULL, "it ends the server; the Tcl tests send it"},
};

static struct rule rules[CMD_COUNT];

static bool has_tip(const struct command_spec *spec, const char *tip) {
    for (int i = 0; i < spec->docs->tip_count; i++)
        if (strcmp(spec->docs->tips[i], tip) == 0) return true;
    return false;
}

/* Data commands come often, the others now and then. */
static unsigned usual_weight(const struct command_spec *spec) {
    const char *group = spec->docs->group;
    if (strcmp(group, "connection") == 0 || strcmp(group, "server") == 0) return 1;
    if (strcmp(group, "pubsub") == 0 || strcmp(group, "scripting") == 0) return 2;
    if (strcmp(group, "generic") == 0) return 10;
    return 16;
}

void rules_init(void) {
    for (unsigned id = 0; id < CMD_COUNT; id++) {
        const struct command_spec *spec = command_by_id(id);
        const char *reply = spec->docs->reply;
        rules[id] = (struct rule){.spec = spec,
                                  .weight = usual_weight(spec),
                                  .pairs = reply && (strncmp(reply, "map", 3) == 0 || reply[0] == '{'),
                                  .doubles = strcmp(spec->docs->group, "sorted-set") == 0 ||
                                             strcmp(spec->docs->group, "geo") == 0,
                                  /* Redis counts the argument that a transaction holds */
                                  .outside = id == CMD_OBJECT_REFCOUNT,
                                  .blocks = (spec->flags & COMMAND_BLOCKING) != 0};
        const char *sub = strchr(spec->name, '|');
        if (sub && strcmp(sub, "|help") == 0) { /* the texts are our own */
            rules[id].compare = COMPARE_SCHEMA;
            rules[id].weight = 0;
        }
        if (strcmp(spec->docs->group, "cluster") == 0)
            rules[id].reason = "cluster support is off on both sides: only the refusal is compared";
        if (has_tip(spec, "nondeterministic_output")) rules[id].compare = COMPARE_SCHEMA;
        if (has_tip(spec, "nondeterministic_output_order") || rules[id].pairs)
            rules[id].compare = COMPARE_UNORDERED;
    }
    for (size_t i = 0; i < sizeof exceptions / sizeof exceptions[0]; i++) {
        const struct exception *e = &exceptions[i];
        const struct command_spec *spec = command_lookup_full(e->name, strlen(e->name));
        if (!spec) panic("rules.c: there is no command %s", e->name);
        struct rule *rule = &rules[spec->id];
        if (e->weight >= 0) rule->weight = (unsigned)e->weight;
        if (e->compare >= 0) rule->compare = (enum compare_mode)e->compare;
        rule->outside =
            rule->outside || rule->compare == COMPARE_SEARCH; /* EXEC's parts are compared in order */
        rule->generate = e->generate;
        rule->forms = e->forms;
        if (e->reason) rule->reason = e->reason;
    }
}

void rules_ignore_lag(void) {
    rules[CMD_XINFO_STREAM].ignores_lag = rules[CMD_XINFO_GROUPS].ignores_lag = true;
}

const struct rule *rule_of(const struct command_spec *spec) {
    return &rules[spec->id];
}
