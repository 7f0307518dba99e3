import HTTP
import Model
import Posix
import TLS

/// The state machine that obtains one certificate from an ACME server (RFC 8555). The caller performs `step` and
/// reports the result. The state machine has no clock and no sockets, and any node can resume an order that another
/// node started.
package struct ACMEIssuanceStateMachine {
    /// The credentials that a CA issues to a customer for external account binding (RFC 8555 section 7.3.4).
    package struct ExternalAccount: Equatable, Sendable {
        package var id: String
        package var key: [UInt8]

        package init(id: String, key: [UInt8]) {
            self.id = id
            self.key = key
        }
    }

    /// The name to certify, the ACME server to use, and the keys for one certificate order.
    package struct Parameters {
        package var name: String
        package var directory: HTTPURL
        package var email: String?
        package var externalAccount: ExternalAccount?
        /// The challenge types that the gateway can respond to, in order of preference.
        package var challenges: [ACMEChallenge.Kind]
        package var accountKey: PrivateKey
        /// The private key of the certificate being ordered.
        package var key: PrivateKey

        package init(
            name: String, directory: HTTPURL, email: String?, externalAccount: ExternalAccount? = nil,
            challenges: [ACMEChallenge.Kind], accountKey: PrivateKey, key: PrivateKey
        ) {
            self.name = name
            self.directory = directory
            self.email = email
            self.externalAccount = externalAccount
            self.challenges = challenges
            self.accountKey = accountKey
            self.key = key
        }
    }

    package enum Step {
        /// The caller must send this HTTP request to the ACME server and pass the result to `receive`. After every
        /// other step except `issued` and `failed`, it calls `proceed`.
        case send(HTTPClientRequest)
        /// The caller must persist this ACME account URL, so that the next leader can use the same account.
        case storeAccount(String)
        /// The caller must persist this ACME order URL, so that the next leader can resume the order.
        case storeOrder(String)
        /// Make every node serve this challenge before the ACME server validates it.
        case publishChallenge(ACMEChallenge)
        case wait(until: Instant)
        /// The issued certificate in PEM, followed by its issuer chain.
        case issued([UInt8])
        case failed(ACMEError)
    }

    private enum RequestKind {
        case directory, nonce, account, order, orderStatus, authorization, challenge, finalization, certificate
    }

    private enum Limit {
        /// The maximum number of consecutive `badNonce` errors to retry. A server may reject even a valid nonce.
        static let maxBadNonceRetries = 20
        static let maxNonceBytes = 512
        static let timeout = Nanoseconds.seconds(600)
        static let pollSeconds = 1...60
        static let retryAfterSeconds = 1...(7 * 86_400)
    }

    package private(set) var step: Step
    private let parameters: Parameters
    private let deadline: Instant
    private var accountURL: String?
    private var orderURL: String?
    private var directory: ACMEMessages.Directory?
    private var request = RequestKind.directory
    /// The ACME request to send once a fresh nonce has arrived or the polling interval has passed.
    private var pendingRequest = RequestKind.directory
    private var nonce: String?
    private var badNonceCount = 0
    private var orderState: ACMEMessages.Order?
    private var challengeURL = ""
    /// Whether the ACME server has been asked to validate the challenge.
    private var isValidationRequested = false
    private var isAuthorized = false

    /// Starts or resumes the issuance of a certificate.
    ///
    /// - Parameters:
    ///   - account: The account URL, or nil to register an account.
    ///   - order: The URL of an order to resume, or nil to create an order.
    package init(_ parameters: Parameters, account: String?, order: String?, at now: Instant) {
        self.parameters = parameters
        self.accountURL = account
        self.orderURL = account == nil ? nil : order
        deadline = now + Limit.timeout
        step = .send(HTTPClientRequest(.get, parameters.directory))
    }

    /// Continues after the caller has completed a `.storeAccount`, `.storeOrder`, `.publishChallenge` or `.wait` step.
    package mutating func proceed(at now: Instant) {
        switch step {
        case .storeAccount: send(.order)
        case .storeOrder: advanceOrder(at: now)
        case .publishChallenge: send(.challenge)
        case .wait: send(pendingRequest)
        case .send, .issued, .failed: break
        }
    }

    /// Ends the certificate issuance with `failure`. The caller uses this if the issued certificate turns out to be
    /// unusable.
    package mutating func abandon(_ failure: ACMEError) { step = .failed(failure) }

    /// Handles the result of the HTTP request of a `.send` step.
    package mutating func receive(_ result: Result<HTTPClientResponse, HTTPClientError>, at now: Instant) {
        guard case .send = step else { return }
        let response: HTTPClientResponse
        switch result {
        case .success(let received): response = received
        case .failure(let failure): return step = .failed(.unreachable(failure))
        }
        let replayNonce = response["Replay-Nonce"]
        nonce = replayNonce.flatMap { 1...Limit.maxNonceBytes ~= $0.utf8.count ? $0 : nil }
        if response.status < 400 {
            if request != .nonce { badNonceCount = 0 }
            handleSuccess(response, at: now)
        } else {
            handleError(response, at: now)
        }
    }

    private mutating func handleError(_ response: HTTPClientResponse, at now: Instant) {
        var problem = ACMEMessages.decode(ACMEProblem.self, response.body) ?? ACMEProblem()
        problem.status = response.status
        if problem.kind == .badNonce, badNonceCount < Limit.maxBadNonceRetries {
            badNonceCount += 1
            return send(request)
        }
        if problem.kind == .accountDoesNotExist, accountURL != nil {
            (accountURL, orderURL) = (nil, nil)
            return send(.account)
        }
        // A "malformed" error for a challenge is taken to mean that another node has already requested its validation,
        // so poll for the result.
        if request == .challenge, problem.kind == .malformed {
            isValidationRequested = true
            return wait(for: .authorization, response, at: now)
        }
        // The ACME server may have deleted an old order that is being resumed, so create a new one.
        if request == .orderStatus, orderState == nil, response.status < 500, problem.kind != .rateLimited {
            orderURL = nil
            return send(.order)
        }
        if problem.kind == .externalAccountRequired { return step = .failed(.needsExternalAccount) }
        let retryAfter = response["Retry-After"].flatMap { Int($0) }.map { Self.seconds($0, Limit.retryAfterSeconds) }
        step = .failed(.refused(problem, retryAfter: retryAfter))
    }

    private mutating func handleSuccess(_ response: HTTPClientResponse, at now: Instant) {
        switch request {
        case .directory:
            guard let decoded = ACMEMessages.decode(ACMEMessages.Directory.self, response.body) else {
                return fail("no ACME directory at \(parameters.directory)")
            }
            directory = decoded
            if decoded.meta?.externalAccountRequired == true, parameters.externalAccount == nil, accountURL == nil {
                return step = .failed(.needsExternalAccount)
            }
            send(accountURL == nil ? .account : orderURL == nil ? .order : .orderStatus)
        case .nonce:
            if nonce == nil { fail("the Replay-Nonce header is missing or invalid") } else { send(pendingRequest) }
        case .account:
            guard let url = response["Location"], isValidURL(url) else {
                return fail("the new account has no valid URL")
            }
            accountURL = url
            step = .storeAccount(url)
        case .order:
            guard let url = response["Location"], isValidURL(url) else {
                return fail("the new order has no valid URL")
            }
            guard let decoded = ACMEMessages.decode(ACMEMessages.Order.self, response.body) else {
                return fail("invalid order object")
            }
            (orderURL, orderState) = (url, decoded)
            step = .storeOrder(url)
        case .orderStatus, .finalization:
            guard let decoded = ACMEMessages.decode(ACMEMessages.Order.self, response.body) else {
                return fail("invalid order object")
            }
            orderState = decoded
            advanceOrder(response, at: now)
        case .authorization, .challenge: handleAuthorization(response, at: now)
        case .certificate: step = .issued(response.body)
        }
    }

    /// Chooses the next step from the status of the ACME order.
    private mutating func advanceOrder(_ response: HTTPClientResponse? = nil, at now: Instant) {
        guard let orderState else { return send(.orderStatus) }
        switch orderState.status {
        case .pending where isAuthorized: wait(for: .orderStatus, response, at: now)
        case .pending: send(.authorization)
        case .ready: send(.finalization)
        case .processing: wait(for: .orderStatus, response, at: now)
        case .valid: send(.certificate)
        case .invalid, .deactivated, .expired, .revoked:
            // An ACME order that was resumed from an earlier attempt may simply have expired, so create a new one.
            guard isValidationRequested || orderState.error != nil else {
                (orderURL, self.orderState) = (nil, nil)
                return send(.order)
            }
            step = .failed(
                .validationFailed(orderState.error ?? ACMEProblem(detail: "the order is \(orderState.status)")))
        }
    }

    private mutating func handleAuthorization(_ response: HTTPClientResponse, at now: Instant) {
        if request == .challenge {
            isValidationRequested = true
            return wait(for: .authorization, response, at: now)
        }
        guard let decoded = ACMEMessages.decode(ACMEMessages.Authorization.self, response.body) else {
            return fail("invalid authorization object")
        }
        let challenges = decoded.challenges ?? []
        switch decoded.status {
        case .valid:
            isAuthorized = true
            send(.orderStatus)
        case .pending, .processing, .ready:
            if isValidationRequested { return wait(for: .authorization, response, at: now) }
            let usable = parameters.challenges.lazy.compactMap { kind in
                challenges.first { $0.type == kind.rawValue }.map { (kind, $0) }
            }
            guard let (kind, challenge) = usable.first else {
                return step = .failed(.noSupportedChallenge(offered: challenges.prefix(8).map(\.type)))
            }
            guard let token = challenge.token, ACMEChallenge.isValidToken(token), let url = challenge.url,
                isValidURL(url)
            else { return fail("the challenge has no valid token or URL") }
            challengeURL = url
            let thumbprint = PublicJWK(parameters.accountKey).thumbprint
            step = .publishChallenge(
                ACMEChallenge(kind: kind, token: token, keyAuthorization: "\(token).\(thumbprint)"))
        case .invalid, .deactivated, .expired, .revoked:
            let problem = challenges.lazy.compactMap(\.error).first
            step = .failed(.validationFailed(problem ?? ACMEProblem(detail: "the authorization is \(decoded.status)")))
        }
    }

    private mutating func wait(for request: RequestKind, _ response: HTTPClientResponse?, at now: Instant) {
        guard now < deadline else { return step = .failed(.timedOut) }
        pendingRequest = request
        let seconds = response?["Retry-After"].flatMap { Int($0) } ?? Limit.pollSeconds.lowerBound
        step = .wait(until: now + Self.seconds(seconds, Limit.pollSeconds))
    }

    private static func seconds(_ count: Int, _ range: ClosedRange<Int>) -> Nanoseconds {
        .seconds(UInt64(min(max(count, range.lowerBound), range.upperBound)))
    }

    private mutating func fail(_ detail: String) { step = .failed(.unexpectedResponse(detail)) }

    private func isValidURL(_ text: String) -> Bool { HTTPURL(text)?.isHTTPS == parameters.directory.isHTTPS }

    // MARK: Requests

    private mutating func send(_ request: RequestKind) {
        guard let directory else { return fail("no directory") }
        self.request = request
        if nonce == nil {
            (pendingRequest, self.request) = (request, .nonce)
            guard let url = HTTPURL(directory.newNonce) else { return fail("invalid newNonce URL") }
            return step = .send(HTTPClientRequest(.head, url))
        }
        do throws(TLSError) {
            switch request {
            case .directory, .nonce: step = .send(HTTPClientRequest(.get, parameters.directory))
            case .account: try post(newAccount(directory.newAccount), to: directory.newAccount)
            case .order:
                let identifiers = [ACMEMessages.NewOrder.Identifier(value: parameters.name)]
                try post(ACMEMessages.encode(ACMEMessages.NewOrder(identifiers: identifiers)), to: directory.newOrder)
            case .orderStatus: try post(nil, to: orderURL)
            case .authorization: try post(nil, to: orderState?.authorizations?.first)
            case .challenge: try post(ACMEMessages.encode(ACMEMessages.Empty()), to: challengeURL)
            case .finalization:
                let csr = Base64.url.encode(try parameters.key.certificateRequest(for: parameters.name))
                try post(ACMEMessages.encode(ACMEMessages.FinalizeRequest(csr: csr)), to: orderState?.finalize)
            case .certificate: try post(nil, to: orderState?.certificate)
            }
        } catch { step = .failed(.tlsError(error)) }
    }

    private func newAccount(_ url: String) -> [UInt8] {
        var account = ACMEMessages.NewAccount(contact: parameters.email.map { ["mailto:\($0)"] })
        account.externalAccountBinding = parameters.externalAccount.map {
            FlattenedJWS(binding: parameters.accountKey, to: $0, address: url)
        }
        return ACMEMessages.encode(account)
    }

    private mutating func post(_ payload: [UInt8]?, to text: String?) throws(TLSError) {
        guard let text, isValidURL(text), let url = HTTPURL(text) else { return fail("a URL is missing or invalid") }
        let message = try FlattenedJWS(
            payload, to: text, nonce: nonce ?? "", key: parameters.accountKey,
            account: request == .account ? nil : accountURL)
        // An ACME replay nonce is valid for only one request.
        nonce = nil
        step = .send(
            HTTPClientRequest(
                .post, url, fields: [("Content-Type", "application/jose+json")], body: ACMEMessages.encode(message))
        )
    }
}
