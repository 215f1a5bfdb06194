/* The files of the folder `assets`, compiled in. */
#ifndef TORC_VIEW_ASSETS_H
#define TORC_VIEW_ASSETS_H

#include "common/base/slice.h"

extern const struct slice asset_page, asset_style, asset_script, asset_icon;

#endif
