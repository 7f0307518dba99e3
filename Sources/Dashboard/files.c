#include "Dashboard.h"

#pragma clang diagnostic ignored "-Wc23-extensions"

const unsigned char *dashboard_html(void) {
    static const unsigned char text[] = {
#embed "dashboard.html" suffix(, )
        0
    };
    return text;
}

const unsigned char *dashboard_css(void) {
    static const unsigned char text[] = {
#embed "styles/base.css" suffix(, )
#embed "styles/shell.css" suffix(, )
#embed "styles/widgets.css" suffix(, )
#embed "styles/table.css" suffix(, )
#embed "styles/chart.css" suffix(, )
#embed "styles/pages.css" suffix(, )
        0
    };
    return text;
}

// The scripts become one module, so they share their top-level names. A constant must precede the files that use it
// while they load.
const unsigned char *dashboard_js(void) {
    static const unsigned char text[] = {
#embed "scripts/dom.js" suffix(, )
#embed "scripts/format.js" suffix(, )
#embed "scripts/api.js" suffix(, )
#embed "scripts/state.js" suffix(, )
#embed "scripts/location.js" suffix(, )
#embed "scripts/table.js" suffix(, )
#embed "scripts/widgets.js" suffix(, )
#embed "scripts/traffic.js" suffix(, )
#embed "scripts/connection.js" suffix(, )
#embed "scripts/chart.js" suffix(, )
#embed "scripts/request-table.js" suffix(, )
#embed "scripts/pages/overview.js" suffix(, )
#embed "scripts/pages/requests.js" suffix(, )
#embed "scripts/pages/routes.js" suffix(, )
#embed "scripts/pages/upstreams.js" suffix(, )
#embed "scripts/pages/listeners.js" suffix(, )
#embed "scripts/pages/consumers.js" suffix(, )
#embed "scripts/pages/rate-limits.js" suffix(, )
#embed "scripts/pages/cache.js" suffix(, )
#embed "scripts/pages/certificates.js" suffix(, )
#embed "scripts/pages/nodes.js" suffix(, )
#embed "scripts/pages/history.js" suffix(, )
#embed "scripts/shell.js" suffix(, )
#embed "scripts/main.js" suffix(, )
        0
    };
    return text;
}
