import HTTP
import Model
import TLS

extension ACMEIssuanceStateMachine {
    mutating func send(_ request: RequestKind) {
        guard let directory else { return fail("no directory") }
        self.request = request
        requestCount += 1
        guard requestCount <= Limit.requests else { return step = .failed(.timedOut) }
        isFetchingNonce = nonce == nil
        if isFetchingNonce {
            guard isValidURL(directory.newNonce), let url = HTTPURL(directory.newNonce) else {
                return fail("invalid newNonce URL")
            }
            return step = .send(HTTPClientRequest(.head, url))
        }
        do throws(TLSError) {
            switch request {
            case .directory: step = .send(HTTPClientRequest(.get, parameters.directory))
            case .newAccount: try post(newAccount(directory.newAccount), to: directory.newAccount)
            case .accountUpdate:
                try post(ACMEMessages.encode(ACMEMessages.AccountUpdate(contact: contact ?? [])), to: accountURL)
            case .accountStatus: try post(nil, to: accountURL)
            case .newOrder:
                let order = ACMEMessages.NewOrder(
                    identifiers: parameters.identifiers.map { .init(value: $0) }, profile: parameters.profile,
                    replaces: parameters.replaces)
                try post(ACMEMessages.encode(order), to: directory.newOrder)
            case .orderStatus: try post(nil, to: orderURL)
            case .authorization(let index): try post(nil, to: authorizations[index].url)
            case .challenge(let index):
                try post(ACMEMessages.encode(ACMEMessages.Empty()), to: authorizations[index].challengeURL)
            case .finalization:
                let csr = Base64.url.encode(try parameters.key.certificateRequest(for: parameters.identifiers))
                try post(ACMEMessages.encode(ACMEMessages.FinalizeRequest(csr: csr)), to: order?.finalize)
            case .certificate: try post(nil, to: order?.certificate)
            }
        } catch { step = .failed(.tlsError(error)) }
    }

    private var contact: [String]? { parameters.email.map { ["mailto:\($0)"] } }

    private func newAccount(_ url: String) -> [UInt8] {
        var account = ACMEMessages.NewAccount(contact: contact)
        account.externalAccountBinding = parameters.externalAccount.map {
            FlattenedJWS(binding: parameters.accountKey, to: $0, address: url)
        }
        return ACMEMessages.encode(account)
    }

    private mutating func post(_ payload: [UInt8]?, to text: String?) throws(TLSError) {
        guard let text, isValidURL(text), let url = HTTPURL(text) else { return fail("a URL is missing or invalid") }
        let message = try FlattenedJWS(
            payload, to: text, nonce: nonce ?? "", key: parameters.accountKey,
            account: request == .newAccount ? nil : accountURL)
        // An ACME replay nonce is valid for only one request.
        nonce = nil
        step = .send(
            HTTPClientRequest(
                .post, url, fields: [("Content-Type", "application/jose+json")], body: ACMEMessages.encode(message))
        )
    }
}
