/// The settings that a location has whatever serves it: limits and compression.
struct NginxRouteSettings {
    private let scope: NginxScope
    private let handler: NginxScope
    private let draft: Draft

    /// `handler` is the location to which `scope` passes requests on, or else `scope` itself.
    static func add(of scope: NginxScope, handler: NginxScope, to action: inout Action, in server: NginxServer) {
        let settings = NginxRouteSettings(scope: scope, handler: handler, draft: server.draft)
        action.settings["rateLimits"] = .texts(["limit_req", "limit_conn"].flatMap(settings.rateLimits))
        if ["gzip", "brotli", "zstd"].contains(where: { scope.isOn($0) }) { action.settings["compression"] = true }
        guard action.settings["upstream"] != nil else { return }
        settings.limitBodies(of: &action)
    }

    private func limitBodies(of action: inout Action) {
        guard let line = scope.last("client_max_body_size") else { return }
        guard let bytes = [line].converted({ try Int(size: $0.value) }).first else { return }
        action.settings["limits", "bodyBytes"] = bytes == 0 ? .largestBody : .size(bytes)
        guard action.settings["buffering"] != false, action.settings["buffering", "requests"] != false else { return }
        // Responses may take half of the space.
        let most = SharedLimit.bufferedBytes.range.upperBound
        let space = bytes == 0 ? most : min(2 * bytes, most)
        draft.raise(.bufferedBytes, to: space, from: line)
        guard space > SharedLimit.bufferedBytes.range.lowerBound else { return }
        line.report(
            "uploads are buffered in /var/tmp, and get 503 beyond the node's `buffering.diskBytes`; lower the "
                + "suggested value to what the disk can spare")
    }

    /// nginx counts a request only in the first location that has a limit.
    private func rateLimits(_ directive: String) -> [String] {
        if scope.last(directive) != nil { return NginxRateLimits(scope: scope, draft: draft).names(for: directive) }
        handler.last(directive)?.report("requests for the files of line \(scope.block.line.number) are counted too")
        return NginxRateLimits(scope: handler, draft: draft).names(for: directive)
    }
}
