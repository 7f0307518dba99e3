import HTTP
import Model
import Posix
import State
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

    /// The names to certify, the ACME server to use, and the keys for one certificate order.
    package struct Parameters {
        package var identifiers: [String]
        package var directory: HTTPURL
        package var email: String?
        package var externalAccount: ExternalAccount?
        /// The challenge types that the gateway can respond to, in order of preference.
        package var challenges: [ACMEChallenge.Kind]
        package var accountKey: PrivateKey
        /// The private key of the certificate being ordered.
        package var key: PrivateKey
        package var profile: String?
        /// The identifier of the certificate that is being renewed (RFC 9773 section 5).
        package var replaces: String?
        /// Whether to send the contact address for an existing account first.
        package var updatesAccount = false

        package init(
            identifiers: [String], directory: HTTPURL, email: String?, externalAccount: ExternalAccount? = nil,
            challenges: [ACMEChallenge.Kind], accountKey: PrivateKey, key: PrivateKey
        ) {
            self.identifiers = identifiers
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
        /// The account is registered or updated. The caller must persist its URL for the next leader.
        case storeAccount(String)
        /// The caller must count a new order against its limits. A state machine creates at most one.
        case reserveOrder
        /// The caller must persist this ACME order URL, so that the next leader can resume the order.
        case storeOrder(String)
        /// The caller must make these challenges visible to the ACME server. Only dns-01 has more than one.
        case publishChallenges([ACMEChallenge])
        case wait(until: Instant)
        /// The issued certificate in PEM, followed by its issuer chain.
        case issued([UInt8])
        case failed(ACMEError)
    }

    enum RequestKind: Equatable {
        case directory, newAccount, accountUpdate, accountStatus, newOrder, orderStatus, finalization, certificate
        /// The payload is the index in `authorizations`.
        case authorization(Int)
        case challenge(Int)
    }

    enum Limit {
        /// The maximum number of consecutive `badNonce` errors to retry. A server may reject even a valid nonce.
        static let badNonceRetries = 20
        static let nonceBytes = 512
        /// The number of times that a state machine repeats a request after a server or network error.
        static let retries = 3
        static let finalizations = 3
        /// No sequence of responses makes a state machine send more requests than this.
        static let requests = 200
        static let timeout = Nanoseconds.seconds(600)
        static let longestWait = Nanoseconds.seconds(60)
    }

    package internal(set) var step: Step
    /// The reason why the ACME server did not accept the contact address for the existing account.
    package internal(set) var contactProblem: ACMEProblem?
    var parameters: Parameters
    var accountURL: String?
    var orderURL: String?
    var directory: ACMEMessages.Directory?
    var order: ACMEMessages.Order?
    var authorizations: [Authorization] = []
    /// The request that is in flight, or that is sent once a nonce has arrived or a pause has passed.
    var request = RequestKind.directory
    var nonce: String?
    var isFetchingNonce = false
    var requestCount = 0
    var badNonceCount = 0
    var retryCount = 0
    /// The refusal of a new order, kept while the state machine finds out whether the account is the reason.
    var orderRefusal: ACMEError?
    /// Whether the order stems from an earlier attempt, and nothing has been done with it in this one.
    var isResuming: Bool
    private var directoryRequest: ACMEDirectoryRequest
    private var deadline: Instant
    private var waitCount: UInt64 = 0
    private var finalizationCount = 0

    /// Starts or resumes the issuance of a certificate.
    ///
    /// - Parameters:
    ///   - account: The account URL, or nil to register an account.
    ///   - order: The URL of an order to resume, or nil to create an order.
    package init(_ parameters: Parameters, account: String?, order: String?, at now: Instant) {
        self.parameters = parameters
        accountURL = account
        orderURL = account == nil ? nil : order
        isResuming = orderURL != nil
        deadline = now + Limit.timeout
        directoryRequest = ACMEDirectoryRequest(parameters.directory)
        step = .send(directoryRequest.request)
    }

    /// Continues after the caller has completed a step other than `send`.
    package mutating func proceed(at now: Instant) {
        switch step {
        case .storeAccount: startOrder()
        case .reserveOrder: send(.newOrder)
        case .storeOrder: advanceOrder(at: now)
        case .publishChallenges:
            // DNS records may have taken minutes to propagate.
            deadline = now + Limit.timeout
            advanceAuthorizations(at: now)
        case .wait: send(request)
        case .send, .issued, .failed: break
        }
    }

    /// Ends the certificate issuance with a failure that the caller has found.
    package mutating func abandon(_ failure: ACMEError) { step = .failed(failure) }

    /// Handles the result of the HTTP request of a `.send` step.
    package mutating func receive(
        _ result: Result<HTTPClientResponse, HTTPClientError>, at now: Instant, _ wallTime: WallTime
    ) {
        guard case .send = step else { return }
        let response: HTTPClientResponse
        switch result {
        case .success(let received): response = received
        case .failure(let failure): return retry(after: .unreachable(failure), at: now)
        }
        nonce = response["Replay-Nonce"].flatMap { 1...Limit.nonceBytes ~= $0.utf8.count ? $0 : nil }
        let delay = response.retryAfter(at: wallTime)
        if request == .directory {
            handleDirectory(response, wallTime)
        } else if response.status >= 400 {
            handleError(response.problem, retryAfter: delay, at: now)
        } else if isFetchingNonce {
            if nonce == nil { fail("the Replay-Nonce header is missing or invalid") } else { send(request) }
        } else if response.status >= 300 {
            fail("HTTP status \(response.status)")
        } else {
            badNonceCount = 0
            handleSuccess(response, retryAfter: delay, at: now)
        }
    }

    private mutating func handleDirectory(_ response: HTTPClientResponse, _ wallTime: WallTime) {
        switch directoryRequest.receive(response, at: wallTime) {
        case .redirected: step = .send(directoryRequest.request)
        case .failed(let failure): step = .failed(failure)
        case .done(let decoded):
            directory = decoded
            if decoded.renewalInfo?.value == nil { parameters.replaces = nil }
            if accountURL != nil { return parameters.updatesAccount ? send(.accountUpdate) : startOrder() }
            let lacksBinding = decoded.meta?.externalAccountRequired == true && parameters.externalAccount == nil
            if lacksBinding { step = .failed(.needsExternalAccount) } else { send(.newAccount) }
        }
    }

    mutating func startOrder() {
        if orderURL != nil { return send(.orderStatus) }
        (request, order, authorizations, isResuming) = (.newOrder, nil, [], false)
        let profiles = (directory?.meta?.profiles?.value ?? [:]).keys.sorted()
        if let profile = parameters.profile, !profiles.contains(profile) {
            return step = .failed(.unknownProfile(profile, offered: profiles))
        }
        step = .reserveOrder
    }

    /// Replaces an order from an earlier attempt that has expired or that the ACME server no longer knows.
    mutating func replaceOrder() {
        orderURL = nil
        startOrder()
    }

    private mutating func handleSuccess(_ response: HTTPClientResponse, retryAfter: Nanoseconds?, at now: Instant) {
        switch request {
        case .directory: break
        case .newAccount:
            guard let url = response["Location"], isValidURL(url) else {
                return fail("the new account has no valid URL")
            }
            accountURL = url
            step = .storeAccount(url)
        case .accountUpdate, .accountStatus:
            let status = ACMEMessages.decode(ACMEMessages.Account.self, response.body)?.status
            if let status, status == .deactivated || status == .revoked {
                return step = .failed(.accountRefused(ACMEProblem(detail: "it is \(status)")))
            }
            continueWithValidAccount()
        case .newOrder, .orderStatus, .finalization:
            guard let decoded = ACMEMessages.decode(ACMEMessages.Order.self, response.body) else {
                return fail("invalid order object")
            }
            order = decoded
            guard request == .newOrder else { return advanceOrder(retryAfter: retryAfter, at: now) }
            guard let url = response["Location"], isValidURL(url) else { return fail("the new order has no valid URL") }
            (orderURL, request) = (url, .orderStatus)
            step = .storeOrder(url)
        case .authorization(let index): handleAuthorization(index, response.body, retryAfter: retryAfter, at: now)
        case .challenge(let index): noteValidationRequested(index, retryAfter: retryAfter, at: now)
        case .certificate: step = .issued(response.body)
        }
    }

    mutating func continueWithValidAccount() {
        if let orderRefusal {
            (request, step) = (.newOrder, .failed(orderRefusal))
        } else if let accountURL {
            step = .storeAccount(accountURL)
        }
    }

    /// Chooses the next step from the status of the ACME order.
    private mutating func advanceOrder(retryAfter: Nanoseconds? = nil, at now: Instant) {
        guard let order else { return send(.orderStatus) }
        let wasResuming = isResuming
        isResuming = false
        switch order.status {
        case .pending where authorizations.isEmpty: startAuthorizations(order.authorizations ?? [], at: now)
        case .pending, .processing: wait(for: .orderStatus, retryAfter, at: now)
        case .ready where request == .finalization: wait(for: .orderStatus, retryAfter, at: now)
        case .ready:
            finalizationCount += 1
            if finalizationCount > Limit.finalizations { fail("the order stays ready") } else { send(.finalization) }
        case .valid: send(.certificate)
        case .invalid, .deactivated, .expired, .revoked:
            if wasResuming, order.error == nil { replaceOrder() } else { step = .failed(.orderInvalid(order.error)) }
        }
    }

    /// Sends `request` after the delay that the server asks for, or else after a pause that grows from 1 s to 15 s.
    mutating func wait(for request: RequestKind, _ delay: Nanoseconds?, at now: Instant) {
        guard now < deadline else { return step = .failed(.timedOut) }
        self.request = request
        let growing = Nanoseconds.seconds(min(1 + waitCount / 3, 15))
        waitCount += 1
        step = .wait(until: now + min(max(delay ?? growing, growing), Limit.longestWait))
    }

    mutating func fail(_ detail: String) { step = .failed(.unexpectedResponse(detail)) }

    func isValidURL(_ text: String) -> Bool {
        text.utf8.count <= ReplicatedACMEState.Limit.urlBytes && HTTPURL(text)?.isHTTPS == parameters.directory.isHTTPS
    }
}
