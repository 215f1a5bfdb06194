/* Bytes as the manifest of a backup: as they are, and as the lines between a valid first line and a valid
 * checksum. What is accepted names no file outside its folder, and is printed and parsed again. */
#include "common/backup/manifest.h"
#include "common/base/panic.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void try_text(struct slice text) {
    struct backup_manifest m = {0}, again = {0};
    struct buf printed = {0};
    if (backup_manifest_parse(&m, text) == NULL) {
        for (unsigned i = 0; i < m.count; i++)
            must(m.files[i].name[0] && strchr(m.files[i].name, '/') == NULL);
        backup_manifest_print(&m, &printed);
        if (backup_manifest_parse(&again, buf_slice(&printed)) == NULL) must(again.count == m.count);
    }
    buf_deinit(&printed);
    backup_manifest_deinit(&again);
    backup_manifest_deinit(&m);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct buf text = {0};
    struct backup_sum sum;
    char digits[BACKUP_SUM_CHARS + 1];
    if (size == 0) return 0;
    try_text((struct slice){(const char *)data, size});
    buf_append_str(&text, "torc-backup 1\n");
    buf_append(&text, data, size);
    backup_sum_begin(&sum);
    backup_sum_add(&sum, buf_slice(&text));
    backup_sum_end(&sum, digits);
    buf_printf(&text, "end %s\n", digits);
    try_text(buf_slice(&text));
    buf_deinit(&text);
    return 0;
}
