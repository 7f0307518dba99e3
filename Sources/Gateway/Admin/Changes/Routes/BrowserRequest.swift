import Model

/// What a browser sends. Conditions that match its ordinary requests are wider than their author thinks, as is the pattern
/// `.*(bot|).*`.
enum BrowserRequest {
    typealias Target = (method: String, path: String)

    static let page: Target = ("GET", "/products/42")
    static let ordinary: [Target] =
        [page, ("POST", page.path)] + ["", "/index.html", "/assets/app.js", "/assets/app.css"].map { ("GET", $0) }

    static let fields: [SampleRequest.Field: String] = [
        .header("user-agent"):
            "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 Chrome/140.0.0.0 Safari/537.36",
        .header("accept"): "text/html,*/*;q=0.8", .header("accept-encoding"): "gzip, deflate, br",
        .header("accept-language"): "en-US,en;q=0.9",
    ]

    /// Whether the new route of a change wins a browser's request for one of the targets, below the route's own path.
    static func reaches(_ change: RouteChange, with targets: [Target], _ finder: RouteFinder) -> Bool {
        guard let new = change.choices.new else { return false }
        let base: String = new.key.prefix(of: change.sample)
        return targets.contains { target in
            var request: SampleRequest = SampleRequest()
            let path: String = new.key.isExact ? change.sample.path : base + target.path
            (request.method, request.host, request.path) = (
                target.method, change.sample.host, path.isEmpty ? "/" : path
            )
            request.fields = fields
            return finder.choice(for: request, on: change.listener.new)?.place == new.place
        }
    }
}
