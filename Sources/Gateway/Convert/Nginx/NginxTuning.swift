/// Accounts for the directives whose outcome depends on their value, but not on the block that they are in.
struct NginxTuning {
    private struct ClientTimeout {
        let key: String
        let defaultSeconds: Int
    }

    let draft: Draft

    private static let clientTimeouts: [String: ClientTimeout] = [
        "client_body_timeout": ClientTimeout(key: "body", defaultSeconds: 60),
        "send_timeout": ClientTimeout(key: "write", defaultSeconds: 60),
        "keepalive_timeout": ClientTimeout(key: "keepAlive", defaultSeconds: 75),
        "proxy_read_timeout": ClientTimeout(key: "tunnel", defaultSeconds: 3600),
    ]

    /// For each value, the directives that ask for nothing with it. `DirectiveTable` covers their other values.
    private static let neutralValues: [String: [String]] = [
        "off": """
        auth_request autoindex client_body_in_file_only dav_methods disable_symlinks fancyindex fastcgi_cache
        fastcgi_force_ranges fastcgi_ignore_client_abort fastcgi_store http2_push http2_push_preload image_filter mirror
        modsecurity msie_refresh pagespeed proxy_bind proxy_force_ranges proxy_ignore_client_abort proxy_store
        random_index ssi ssl_ocsp ssl_stapling userid gunzip
        """.words,
        "on": """
        etag fastcgi_pass_request_body fastcgi_pass_request_headers ignore_invalid_headers merge_slashes
        proxy_pass_request_body proxy_pass_request_headers
        """.words,
        "0": "auth_delay fastcgi_limit_rate limit_rate proxy_download_rate proxy_limit_rate proxy_upload_rate".words,
        "$request_method": ["proxy_method"],
    ]

    func account(for block: Directive) {
        for line in block.children {
            do {
                try account(forLine: line)
            } catch {
                line.fail(error.description)
            }
            if line.name.isOne(of: "stream server location if"), line.outcome != .dropped { account(for: line) }
        }
    }

    private func account(forLine line: Directive) throws(Unsupported) {
        if Self.neutralValues[line.value.lowercased()]?.contains(line.name) == true {
            line.drop("the gateway behaves like this anyway")
        }
        if let timeout = Self.clientTimeouts[line.name] { try raise(timeout, from: line) }
        if Self.needsOwnRequestID(line), draft.settings["tracing", "requestId"] == nil {
            draft.settings["tracing", "requestId"] = "create"
        }
        switch line.name {
        case "client_header_timeout":
            // Even a short one replaces nginx's default, but it does not lower the gateway's.
            let time = try Milliseconds(line.value, unit: "s")
            let shortest = try Milliseconds("10", unit: "s")
            if time >= shortest { line.used() }
            draft.raiseClientTimeout("head", to: max(time, shortest))
        case "large_client_header_buffers":
            let size = try Int(size: line.arguments.last ?? "")
            let count = min(try Int(word: line.value), 1024)
            draft.raise(.requestLineBytes, to: size, from: line)
            draft.raise(.headBytes, to: count * size, from: line)
        case "client_header_buffer_size", "http2_max_field_size":
            draft.raise(.requestLineBytes, to: try Int(size: line.value), from: line)
            draft.raise(.headBytes, to: try Int(size: line.value), from: line)
        case "http2_max_header_size": draft.raise(.headBytes, to: try Int(size: line.value), from: line)
        case "http2_max_concurrent_streams":
            draft.raise(.streamsPerConnection, to: try Int(word: line.value), from: line)
        case "proxy_buffer_size", "fastcgi_buffer_size", "grpc_buffer_size":
            draft.raise(.responseHeadBytes, to: try Int(size: line.value), from: line)
        case "set" where line.value == "$args":
            throw Unsupported("routes cannot replace the query; let the backend do it")
        case "set" where line.value == "$limit_rate": line.report("the gateway does not limit the rate of transfers")
        default: break
        }
    }

    /// Whether the line relies on an ID that no client can choose.
    private static func needsOwnRequestID(_ line: Directive) -> Bool {
        let variables = line.arguments.flatMap(NginxVariable.names)
        if line.name.hasSuffix("_set_header"), line.value.lowercased() == "x-request-id" {
            return variables != ["http_x_request_id"]
        }
        return line.name != "log_format" && variables.contains("request_id")
    }

    /// A shorter timeout is left out, because it would apply to the clients of all servers.
    private func raise(_ timeout: ClientTimeout, from line: Directive) throws(Unsupported) {
        let time = try Milliseconds(line.value, unit: "s")
        guard time.count > timeout.defaultSeconds * 1000 else { return }
        line.used()
        draft.raiseClientTimeout(timeout.key, to: time)
    }
}
