/* The Makefile turns each file into a list of its bytes. */
#include "common/view/assets.h"

static const unsigned char page[] = {
#include "view/index.html.inc"
};
const struct slice asset_page = {(const char *)page, sizeof(page)};

static const unsigned char style[] = {
#include "view/view.css.inc"
};
const struct slice asset_style = {(const char *)style, sizeof(style)};

static const unsigned char script[] = {
#include "view/view.js.inc"
};
const struct slice asset_script = {(const char *)script, sizeof(script)};

static const unsigned char icon[] = {
#include "view/icon.svg.inc"
};
const struct slice asset_icon = {(const char *)icon, sizeof(icon)};
