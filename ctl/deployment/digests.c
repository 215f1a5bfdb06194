/* The cache belongs to the process, and has the format of its file (see digests.h). */
#include "ctl/deployment/digests.h"
#include "common/base/num.h"
#include "common/base/panic.h"
#include "common/io/io_private_file.h"
#include <openssl/evp.h>

#define FILE_NAME "digests"
#define KEY_LEN   64

static struct buf stored, used;

static bool find(struct buf *lines, const char *key, struct digest *out) {
    const char *line = strstr(buf_cstr(lines), key);
    if (line == NULL || line[KEY_LEN] != ' ' ||
        strspn(line + KEY_LEN + 1, "0123456789abcdef") != APPLIED_DIGEST_LEN)
        return false;
    memcpy(out->text, line + KEY_LEN + 1, APPLIED_DIGEST_LEN);
    return true;
}

struct digest digests_get(struct slice text, const char *salt) {
    struct digest digest = {{0}};
    struct buf input = {0};
    unsigned char hash[KEY_LEN / 2];
    char key[KEY_LEN + 1];
    must(salt[0]);
    buf_printf(&input, "%s ", salt);
    buf_append_slice(&input, text);
    must(EVP_Digest(input.ptr, input.len, hash, NULL, EVP_sha256(), NULL));
    buf_deinit(&input);
    num_format_hex(key, hash, sizeof(hash));
    if (find(&used, key, &digest)) return digest;
    if (!find(&stored, key, &digest)) applied_digest(text, slice_of(salt), digest.text);
    buf_printf(&used, "%s %s\n", key, digest.text);
    return digest;
}

void digests_load(struct io *io, const char *folder) {
    if (stored.len == 0) io_private_file_read(io, folder, FILE_NAME, &stored);
}

void digests_save(struct io *io, const char *folder) {
    bool has_new = false;
    for (size_t at = 0; at < used.len; at += KEY_LEN + APPLIED_DIGEST_LEN + 2)
        has_new |= !memmem(buf_cstr(&stored), stored.len, used.ptr + at, KEY_LEN + 1 + APPLIED_DIGEST_LEN);
    if (has_new) io_private_file_replace(io, folder, FILE_NAME, buf_slice(&used));
}
