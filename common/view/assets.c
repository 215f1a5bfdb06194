/* See assets.h. */
#include "common/view/assets.h"

static const unsigned char page[] = {
#embed "assets/index.html"
};
const struct slice asset_page = {(const char *)page, sizeof(page)};

static const unsigned char style[] = {
#embed "assets/view.css"
};
const struct slice asset_style = {(const char *)style, sizeof(style)};

static const unsigned char script[] = {
#embed "assets/view.js"
};
const struct slice asset_script = {(const char *)script, sizeof(script)};

static const unsigned char icon[] = {
#embed "assets/icon.svg"
};
const struct slice asset_icon = {(const char *)icon, sizeof(icon)};
