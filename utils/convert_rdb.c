/* See convert_rdb.h. Each key is read as a server would read it, and written in the lowest version that
 * carries it. The header must state the highest of those, so it is written last, and the checksum then takes
 * another pass over the copy.
 *
 *      snapshot ─► check_rdb_visit ─► OUTPUT.part-PID ─► header, checksum, sync ─► OUTPUT
 *
 * The copy has no replication id and no origin: it is a data set of its own. */
#include "utils/convert_rdb.h"
#include "common/base/crc.h"
#include "common/base/printable.h"
#include "server/rdb/rdb_format.h"
#include "server/rdb/rdb_version.h"
#include "server/search/schema/redis_format.h"
#include "server/value/rdb_records.h"
#include "server/value/rdb_write.h"
#include "utils/check_rdb.h"
#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define FLUSH_BYTES   (1 << 20)
#define REDUCED_SHOWN 100

struct copy {
    const struct convert_rdb *conf;
    FILE *file;
    struct rdb_out out;
    int version, db_index;
    uint64_t keys, reduced_values, unsupported_values;
};

/* Write errors are noticed at the end, by ferror. */
static void flush(struct copy *c) {
    struct buf packed = {0};
    rdb_pack(&c->out, &packed);
    if (packed.len) (void)fwrite(packed.ptr, 1, packed.len, c->file);
    buf_deinit(&packed);
    rdb_out_clear(&c->out);
}

/* 0: Valkey cannot hold the value. */
static int version_for_valkey(struct copy *c, const struct entry *e) {
    if (value_traits(e) & TRAIT_BIT(TRAIT_VALKEY_81)) return RDB_VERSION_VALKEY_MAX;
    if (rdb_version_for(e, RDB_VERSION_SETS) == RDB_VERSION_SETS) return RDB_VERSION_SETS;
    if (value_traits(e) & TRAIT_BIT(TRAIT_ELEMENT_DEADLINES)) return RDB_VERSION_VALKEY;
    const char *name = value_type_name(e), *lost = type_of(e)->rdb->lost_in_valkey;
    struct slice key = entry_key(e);
    if (lost == NULL) {
        if (c->unsupported_values++ < REDUCED_SHOWN)
            printf("[unsupported] key '%s': Valkey lacks the type %s\n", PRINTABLE(key), name);
        return 0;
    }
    if (c->reduced_values++ < REDUCED_SHOWN)
        printf("[warning] %c%s '%s' has state that Valkey lacks: %s\n", toupper(name[0]), name + 1,
               PRINTABLE(key), lost);
    return RDB_VERSION_SETS;
}

static void warn_of_reader(const struct copy *c, const struct entry *e) {
    bool is_newer = c->out.reader == RDB_FOR_NEWER;
    printf("[warning] Key '%s' is written for %s. For %s versions, add --reader %s\n",
           PRINTABLE(entry_key(e)), is_newer ? "Valkey 9.1 and later" : "Redis before 8.8",
           is_newer ? "earlier" : "later", is_newer ? "older" : "newer");
}

static void put_key(void *owner, const struct rdb_key *key) {
    struct copy *c = owner;
    const struct entry *e = key->entry;
    int version =
        c->conf->for_valkey ? version_for_valkey(c, e) : rdb_version_for(e, RDB_VERSION_MIN_WRITTEN);
    if (version == 0) return;
    if (version > c->version) c->version = version;
    if (key->db_index != c->db_index) {
        c->db_index = key->db_index;
        rdb_put_byte(&c->out, RDB_SELECT_DB);
        rdb_put_length(&c->out, (uint64_t)key->db_index);
    }
    if (entry_expires(e)) {
        rdb_put_byte(&c->out, RDB_EXPIRE_MS);
        rdb_put_u64(&c->out, (uint64_t)entry_deadline(e));
    }
    if (key->idle_s >= 0) {
        rdb_put_byte(&c->out, RDB_IDLE);
        rdb_put_length(&c->out, (uint64_t)key->idle_s);
    }
    if (key->frequency >= 0) {
        rdb_put_byte(&c->out, RDB_FREQ);
        rdb_put_byte(&c->out, (uint8_t)key->frequency);
    }
    if (entry_is_blessed(e) && !c->conf->for_valkey) {
        rdb_put_byte(&c->out, RDB_NO_EVICT);
        c->version = RDB_VERSION_BLESSED;
    } else if (entry_is_blessed(e) && c->reduced_values++ < REDUCED_SHOWN) {
        printf("[warning] Key '%s' has state that Valkey lacks: its blessing\n", PRINTABLE(entry_key(e)));
    }
    if (c->conf->reader == RDB_READER_AUTO && rdb_depends_on_reader(e) && c->reduced_values++ < REDUCED_SHOWN)
        warn_of_reader(c, e);
    uint8_t code = rdb_type_of(e, version);
    rdb_put_byte(&c->out, code);
    rdb_put_string(&c->out, entry_key(e));
    rdb_put_value(&c->out, e, code);
    c->keys++;
    if (c->out.bytes.len >= FLUSH_BYTES) flush(c);
}

static void put_function(void *owner, struct slice library) {
    struct copy *c = owner;
    rdb_put_byte(&c->out, RDB_FUNCTION);
    rdb_put_string(&c->out, library);
}

static void put_search(void *owner, struct slice dump) {
    struct copy *c = owner;
    struct search_items items = {0};
    rdb_put_byte(&c->out, RDB_AUX);
    rdb_put_string(&c->out, SLICE(SEARCH_AUX));
    rdb_put_string(&c->out, dump);
    search_items_load(&items, dump, NULL, NULL);
    search_redis_write(&items, &c->out);
    search_items_deinit(&items);
}

static void write_header(struct copy *c) {
    struct buf header = {0};
    rdb_put_header(&header, c->version);
    (void)fwrite(header.ptr, 1, header.len, c->file);
    buf_deinit(&header);
}

static bool finish(struct copy *c) {
    char block[1 << 16];
    uint64_t crc = 0;
    rdb_put_byte(&c->out, RDB_EOF);
    flush(c);
    if (fseek(c->file, 0, SEEK_SET) != 0) return false;
    write_header(c);
    if (fseek(c->file, 0, SEEK_SET) != 0) return false;
    while (!feof(c->file) && !ferror(c->file))
        crc = crc64(crc, block, fread(block, 1, sizeof(block), c->file));
    return fseek(c->file, 0, SEEK_END) == 0 && fwrite(&crc, sizeof(crc), 1, c->file) == 1 &&
           fflush(c->file) == 0 && !ferror(c->file) && fsync(fileno(c->file)) == 0;
}

static bool fail_to_write(const struct convert_rdb *conf) {
    printf("%s cannot be written: %s\n", conf->output, strerror(errno));
    return false;
}

static bool write_copy(struct copy *c, const char *path, const char *temporary) {
    const struct check_rdb_visitor visitor = {c, put_key, put_function, put_search};
    uint64_t unsupported = 0;
    write_header(c);
    if (!check_rdb_visit(path, &visitor, &unsupported)) {
        printf(
            "No copy was written, because %s cannot be read whole. torc-check without --output says more.\n",
            path);
        return false;
    }
    unsupported += c->unsupported_values;
    if (unsupported && !c->conf->skip_unsupported) {
        printf("No copy was written. Add --skip-unsupported to leave out the %llu items above.\n",
               (unsigned long long)unsupported);
        return false;
    }
    if (!finish(c) || renameat2(AT_FDCWD, temporary, AT_FDCWD, c->conf->output, RENAME_NOREPLACE) != 0)
        return fail_to_write(c->conf);
    printf("Wrote %s: %llu keys in RDB version %d; %llu unsupported items were left out.\n", c->conf->output,
           (unsigned long long)c->keys, c->version, (unsigned long long)unsupported);
    return true;
}

bool convert_rdb_file(const struct convert_rdb *conf, const char *path) {
    struct stat input;
    if (access(conf->output, F_OK) == 0) {
        printf("%s exists, and is not overwritten.\n", conf->output);
        return false;
    }
    struct buf temporary = {0};
    buf_printf(&temporary, "%s.part-%d", conf->output, (int)getpid());
    mode_t mode = stat(path, &input) == 0 ? input.st_mode & 0666 : 0600; /* as private as the original */
    int fd = open(buf_cstr(&temporary), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    struct copy c = {.conf = conf, .version = RDB_VERSION_MIN_WRITTEN, .db_index = -1};
    c.out.reader = rdb_reader_or(conf->reader, conf->for_valkey ? RDB_FOR_NEWER : RDB_FOR_OLDER);
    c.file = fd < 0 ? NULL : fdopen(fd, "w+");
    bool ok = c.file ? write_copy(&c, path, buf_cstr(&temporary)) : fail_to_write(conf);
    if (c.file) (void)fclose(c.file); /* a complete copy has been synced */
    if (!ok && fd >= 0) unlink(buf_cstr(&temporary));
    rdb_out_deinit(&c.out);
    buf_deinit(&temporary);
    return ok;
}
