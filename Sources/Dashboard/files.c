#include "Dashboard.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

const unsigned char *dashboard_html(void) {
    static const unsigned char text[] = {
#embed "dashboard.html" suffix(, 0)
    };
    return text;
}

const unsigned char *dashboard_css(void) {
    static const unsigned char text[] = {
#embed "dashboard.css" suffix(, 0)
    };
    return text;
}

const unsigned char *dashboard_js(void) {
    static const unsigned char text[] = {
#embed "dashboard.js" suffix(, 0)
    };
    return text;
}
