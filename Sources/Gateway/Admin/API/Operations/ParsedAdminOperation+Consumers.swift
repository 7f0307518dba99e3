import Configuration
import Model
import Posix

extension ParsedAdminOperation {
    static func consumer(_ request: AdminRequest, _ path: PathParameters) throws(Rejection) -> ParsedAdminOperation {
        let document =
            request.body.isEmpty
            ? ConsumerDocument(groups: nil)
            : try decodeBody(ConsumerDocument.self, in: request, example: "{\"groups\": [\"partners\"]}")
        let groups = document.groups ?? []
        guard groups.count <= APIConsumers.Limit.groups, groups.allSatisfy(Schema<String>.isName) else {
            throw rejection(
                400, "invalid groups",
                "use at most \(APIConsumers.Limit.groups) names of 1 to 64 letters, digits, `-`, `_` or `.`")
        }
        return .changeConsumer(try path.consumer(), .put(groups: groups))
    }

    static func consumerImport(_ request: AdminRequest) throws(Rejection) -> ParsedAdminOperation {
        let document = try decodeBody(ConsumerImportDocument.self, in: request, example: ConsumerImportDocument.example)
        guard document.consumers.count <= APIConsumerImport.Limit.consumers else {
            throw rejection(400, "too many consumers", "import at most \(APIConsumerImport.Limit.consumers) at a time")
        }
        var entries: [APIConsumerImport.Entry] = []
        for (index, consumer) in document.consumers.enumerated() {
            do { entries.append(try consumer.entry(at: .now())) } catch {
                throw rejection(400, "consumers[\(index)]: \(error.message)", error.hint)
            }
        }
        return .importConsumers(entries)
    }

    static func signOut(_ request: AdminRequest) throws(Rejection) -> ParsedAdminOperation {
        let document = try decodeBody(SignOutDocument.self, in: request, example: "{\"consumer\": \"staff/anna\"}")
        if let provider = document.provider, document.consumer == nil, Schema<String>.isName(provider) {
            return .signOut(subject: provider)
        }
        let parts = document.consumer?.utf8.split(separator: UInt8(ascii: "/"), maxSplits: 1) ?? []
        guard let consumer = document.consumer, document.provider == nil, parts.count == 2,
            consumer.utf8.count <= SignOuts.Limit.subjectBytes, consumer.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
        else {
            throw rejection(400, "invalid sign-out", "name either a consumer, as PROVIDER/NAME, or a provider")
        }
        return .signOut(subject: consumer)
    }

    static func password(_ request: AdminRequest) throws(Rejection) -> String {
        let password = try decodeBody(PasswordDocument.self, in: request, example: "{\"password\": \"…\"}").password
        let length = PasswordHash.Limit.password
        guard length.contains(password.unicodeScalars.count),
            password.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7f })
        else {
            throw rejection(
                400, "invalid password",
                "use \(length.lowerBound) to \(length.upperBound) characters, and no control characters")
        }
        guard PasswordHash(importing: password) == nil else {
            throw rejection(400, "this is the hash of a password", "add hashes with `gwnode consumers import`")
        }
        return password
    }
}

extension ParsedAdminOperation.PathParameters {
    func consumer() throws(ParsedAdminOperation.Rejection) -> String {
        guard APIConsumers.isName(self["consumer"]) else {
            throw ParsedAdminOperation.rejection(400, "invalid consumer name", "use \(APIConsumers.nameRule)")
        }
        return self["consumer"]
    }
}
