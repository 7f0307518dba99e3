import Dashboard

/// The dashboard at `/` of the admin address: a single HTML page with inline style and script and no external
/// resources.
enum DashboardPage {
    /// The page, split where the nonce goes. Anyone may request it, so a request must not cost a search of its text.
    private static let pieces = String(cString: dashboard_html()).split(separator: "{{nonce}}").map { piece in
        String(piece).replacing("{{style}}", with: String(cString: dashboard_css()))
            .replacing("{{script}}", with: String(cString: dashboard_js()))
    }

    /// Renders the page. The alphanumeric `nonce` marks the inline style and script that the Content Security Policy
    /// allows.
    static func html(nonce: String) -> String { pieces.joined(separator: nonce) }

    /// Returns a Content Security Policy (level 3) that allows only the page's own style and script and same-origin
    /// requests, and forbids framing.
    static func contentSecurityPolicy(nonce: String) -> String {
        [
            "default-src 'none'", "script-src 'nonce-\(nonce)'", "style-src 'nonce-\(nonce)'", "connect-src 'self'",
            "img-src data:", "base-uri 'none'", "form-action 'none'", "frame-ancestors 'none'",
        ].joined(separator: "; ")
    }
}

extension AdminResponse {
    static func dashboard() -> AdminResponse {
        let nonce = String(UInt64.random(in: 0 ... .max), radix: 36) + String(UInt64.random(in: 0 ... .max), radix: 36)
        let page = DashboardPage.html(nonce: nonce)
        var response = AdminResponse(contentType: "text/html; charset=utf-8", body: Array(page.utf8))
        response.contentSecurityPolicy = DashboardPage.contentSecurityPolicy(nonce: nonce)
        return response
    }
}
