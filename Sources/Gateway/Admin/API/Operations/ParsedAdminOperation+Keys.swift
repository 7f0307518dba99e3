import State

extension ParsedAdminOperation {
    static func prefix(_ request: AdminRequest) throws(Rejection) -> String {
        let prefix = request.query["prefix"] ?? ""
        guard KeyValueKey.isPrefix(prefix) else {
            throw rejection(400, "invalid prefix", "a key is \(KeyValueKey.syntaxDescription)")
        }
        return prefix
    }

    static func keyChange(_ request: AdminRequest, _ key: KeyValueKey) throws(Rejection) -> ParsedAdminOperation {
        guard request.body.count <= KeyValueStore.Limit.valueBytes else {
            throw rejection(
                413, "the value is too large", "a value has at most \(KeyValueStore.Limit.valueBytes) bytes")
        }
        return .changeKey(key, value: request.body, try conditions(request.fields))
    }

    /// Parses the preconditions `If-Match: "N"`, `If-Match: *` and `If-None-Match: *` (RFC 9110, sections 13.1.1 and
    /// 13.1.2).
    static func conditions(_ fields: AdminRequest.Fields) throws(Rejection) -> [KeyValueChange.Condition] {
        switch (fields.ifMatch, fields.ifNoneMatch) {
        case (nil, nil): return [.any]
        case ("*", nil): return [.present]
        case (nil, "*"): return [.absent]
        case (let tags?, nil): return try numbers(ifMatch: tags).map { .unchangedSince(KeyValueRevision($0)) }
        case (nil, _): throw rejection(400, "invalid If-None-Match", "only * is supported")
        case (_, _): throw rejection(400, "If-Match and If-None-Match cannot be used together", "send one of them")
        }
    }
}

extension ParsedAdminOperation.PathParameters {
    func key() throws(ParsedAdminOperation.Rejection) -> KeyValueKey {
        guard let key = KeyValueKey(self["key"]) else {
            throw ParsedAdminOperation.rejection(
                400, "invalid key in the path", "a key is \(KeyValueKey.syntaxDescription)")
        }
        return key
    }
}
