// The dashboard's files as NUL-terminated strings. They are embedded in C, which compiles instantly; as Swift source
// they take half a minute.
#pragma once

const unsigned char *_Nonnull dashboard_html(void);
const unsigned char *_Nonnull dashboard_css(void);
const unsigned char *_Nonnull dashboard_js(void);
