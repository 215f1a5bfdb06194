/* Lays out an overview as lines of text, for `torc-ctl top`. */
#ifndef TORC_CTL_DASHBOARD_H
#define TORC_CTL_DASHBOARD_H

#include "common/view/overview.h"

struct dashboard_style {
    unsigned columns, rows; /* of the terminal; 0: no limit */
    bool colours; /* also erases the rest of each line, so that a screen can be drawn over the last one */
    bool unicode; /* otherwise the text is ASCII */
};

/* With a limit of rows, the lists at the end are shortened to fit. Widths follow the locale's LC_CTYPE. */
void dashboard_print(const struct overview *o, const struct dashboard_style *style, struct buf *out);

#endif
