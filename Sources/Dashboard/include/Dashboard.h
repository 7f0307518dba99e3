// The files of the dashboard, as text. They are embedded in C, which takes no time; as Swift they take half a minute to compile.
#pragma once

const unsigned char *_Nonnull dashboard_html(void);
const unsigned char *_Nonnull dashboard_css(void);
const unsigned char *_Nonnull dashboard_js(void);
