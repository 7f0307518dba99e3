import Posix
import TLS

/// The state machine that obtains one certificate from an ACME server (RFC 8555). The caller performs `step` and
/// reports the result. The state machine has no clock and no sockets, and any node can resume an order that another
/// node started.
package struct ACMEIssuance {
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
        /// Send this HTTP request and pass the result to `receive`. After every other step except `issued` and
        /// `failed`, call `proceed`.
        case ask(HTTPClientRequest)
        /// Persist this account URL, which the next leader needs.
        case keepAccount(String)
        /// Persist this order URL, so that the next leader can resume the order.
        case keepOrder(String)
        /// Make every node serve this challenge before the ACME server validates it.
        case show(ACMEChallenge)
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
        static let refusedNonces = 20
        static let nonceBytes = 512
        static let run = Nanoseconds.seconds(600)
        static let pause = 1...60
        static let longPause = 1...(7 * 86_400)
    }

    package private(set) var step: Step
    private let wish: Parameters
    private let deadline: Instant
    private var account: String?
    private var order: String?
    private var directory: ACMEMessages.Directory?
    private var request = RequestKind.directory
    /// The request to send once a nonce has arrived or the polling interval has passed.
    private var next = RequestKind.directory
    private var nonce: String?
    private var refusedNonces = 0
    private var state: ACMEMessages.Order?
    private var challengeAddress = ""
    /// Whether the ACME server has been asked to validate the challenge.
    private var isAnnounced = false
    private var isProven = false

    /// Starts or resumes the issuance of a certificate.
    ///
    /// - Parameters:
    ///   - account: The account URL, or nil to register an account.
    ///   - order: The URL of an order to resume, or nil to create an order.
    package init(_ wish: Parameters, account: String?, order: String?, at now: Instant) {
        self.wish = wish
        self.account = account
        self.order = account == nil ? nil : order
        deadline = now + Limit.run
        step = .ask(HTTPClientRequest(.get, wish.directory))
    }

    /// Continues after the caller has completed a `.storeAccount`, `.storeOrder`, `.publishChallenge` or `.wait` step.
    package mutating func proceed(at now: Instant) {
        switch step {
        case .keepAccount: ask(.order)
        case .keepOrder: follow(at: now)
        case .show: ask(.challenge)
        case .wait: ask(next)
        case .ask, .issued, .failed: break
        }
    }

    /// Fails the issuance. The caller uses this if the issued certificate turns out to be unusable.
    package mutating func giveUp(_ failure: ACMEError) { step = .failed(failure) }

    /// Handles the result of the HTTP request of a `.send` step.
    package mutating func receive(_ result: Result<HTTPClientResponse, HTTPClientError>, at now: Instant) {
        guard case .ask = step else { return }
        let answer: HTTPClientResponse
        switch result {
        case .success(let got): answer = got
        case .failure(let failure): return step = .failed(.unreachable(failure))
        }
        let fresh = answer["Replay-Nonce"]
        nonce = fresh.flatMap { 1...Limit.nonceBytes ~= $0.utf8.count ? $0 : nil }
        if answer.status < 400 {
            if request != .nonce { refusedNonces = 0 }
            take(answer, at: now)
        } else {
            refuse(answer, at: now)
        }
    }

    private mutating func refuse(_ answer: HTTPClientResponse, at now: Instant) {
        var problem = ACMEMessages.decode(ACMEProblem.self, answer.body) ?? ACMEProblem()
        problem.status = answer.status
        if problem.kind == .badNonce, refusedNonces < Limit.refusedNonces {
            refusedNonces += 1
            return ask(request)
        }
        if problem.kind == .accountDoesNotExist, account != nil {
            (account, order) = (nil, nil)
            return ask(.account)
        }
        // Another node has already asked the ACME server to validate this challenge.
        if request == .challenge, problem.kind == .malformed {
            isAnnounced = true
            return wait(for: .authorization, answer, at: now)
        }
        // The ACME server may have deleted an old order that is being resumed, so create a new one.
        if request == .orderStatus, state == nil, answer.status < 500, problem.kind != .rateLimited {
            order = nil
            return ask(.order)
        }
        if problem.kind == .externalAccountRequired { return step = .failed(.needsExternalAccount) }
        let pause = answer["Retry-After"].flatMap { Int($0) }.map { Self.seconds($0, Limit.longPause) }
        step = .failed(.refused(problem, retryAfter: pause))
    }

    private mutating func take(_ answer: HTTPClientResponse, at now: Instant) {
        switch request {
        case .directory:
            guard let found = ACMEMessages.decode(ACMEMessages.Directory.self, answer.body) else {
                return fail("no ACME directory at \(wish.directory)")
            }
            directory = found
            if found.meta?.externalAccountRequired == true, wish.externalAccount == nil, account == nil {
                return step = .failed(.needsExternalAccount)
            }
            ask(account == nil ? .account : order == nil ? .order : .orderStatus)
        case .nonce:
            if nonce == nil { fail("the Replay-Nonce header is missing or invalid") } else { ask(next) }
        case .account:
            guard let address = answer["Location"], isAddress(address) else {
                return fail("the new account has no valid URL")
            }
            account = address
            step = .keepAccount(address)
        case .order:
            guard let address = answer["Location"], isAddress(address) else {
                return fail("the new order has no valid URL")
            }
            guard let found = ACMEMessages.decode(ACMEMessages.Order.self, answer.body) else { return fail("invalid order object") }
            (order, state) = (address, found)
            step = .keepOrder(address)
        case .orderStatus, .finalization:
            guard let found = ACMEMessages.decode(ACMEMessages.Order.self, answer.body) else { return fail("invalid order object") }
            state = found
            follow(answer, at: now)
        case .authorization, .challenge: takeAuthorization(answer, at: now)
        case .certificate: step = .issued(answer.body)
        }
    }

    /// Chooses the next step from the status of the ACME order.
    private mutating func follow(_ answer: HTTPClientResponse? = nil, at now: Instant) {
        guard let state else { return ask(.orderStatus) }
        switch state.status {
        case .pending where isProven: wait(for: .orderStatus, answer, at: now)
        case .pending: ask(.authorization)
        case .ready: ask(.finalization)
        case .processing: wait(for: .orderStatus, answer, at: now)
        case .valid: ask(.certificate)
        case .invalid, .deactivated, .expired, .revoked:
            // A resumed order may simply have expired, so create a new one.
            guard isAnnounced || state.error != nil else {
                (order, self.state) = (nil, nil)
                return ask(.order)
            }
            step = .failed(.unproven(state.error ?? ACMEProblem(detail: "the order is \(state.status)")))
        }
    }

    private mutating func takeAuthorization(_ answer: HTTPClientResponse, at now: Instant) {
        if request == .challenge {
            isAnnounced = true
            return wait(for: .authorization, answer, at: now)
        }
        guard let found = ACMEMessages.decode(ACMEMessages.Authorization.self, answer.body) else {
            return fail("invalid authorization object")
        }
        let challenges = found.challenges ?? []
        switch found.status {
        case .valid:
            isProven = true
            ask(.orderStatus)
        case .pending, .processing, .ready:
            if isAnnounced { return wait(for: .authorization, answer, at: now) }
            let usable = wish.challenges.lazy.compactMap { kind in
                challenges.first { $0.type == kind.rawValue }.map { (kind, $0) }
            }
            guard let (kind, challenge) = usable.first else {
                return step = .failed(.noChallenge(offered: challenges.prefix(8).map(\.type)))
            }
            guard let token = challenge.token, ACMEChallenge.isToken(token), let address = challenge.url,
                isAddress(address)
            else { return fail("the challenge has no valid token or URL") }
            challengeAddress = address
            let thumbprint = PublicJWK(wish.accountKey).thumbprint
            step = .show(ACMEChallenge(kind: kind, token: token, authorization: "\(token).\(thumbprint)"))
        case .invalid, .deactivated, .expired, .revoked:
            let problem = challenges.lazy.compactMap(\.error).first
            step = .failed(.unproven(problem ?? ACMEProblem(detail: "the authorization is \(found.status)")))
        }
    }

    private mutating func wait(for request: RequestKind, _ answer: HTTPClientResponse?, at now: Instant) {
        guard now < deadline else { return step = .failed(.timedOut) }
        next = request
        let seconds = answer?["Retry-After"].flatMap { Int($0) } ?? Limit.pause.lowerBound
        step = .wait(until: now + Self.seconds(seconds, Limit.pause))
    }

    private static func seconds(_ count: Int, _ range: ClosedRange<Int>) -> Nanoseconds {
        .seconds(UInt64(min(max(count, range.lowerBound), range.upperBound)))
    }

    private mutating func fail(_ what: String) { step = .failed(.unexpected(what)) }

    private func isAddress(_ text: String) -> Bool { HTTPURL(text)?.isSecure == wish.directory.isSecure }

    // MARK: Requests

    private mutating func ask(_ request: RequestKind) {
        guard let directory else { return fail("no directory") }
        self.request = request
        if nonce == nil {
            (next, self.request) = (request, .nonce)
            guard let address = HTTPURL(directory.newNonce) else { return fail("invalid newNonce URL") }
            return step = .ask(HTTPClientRequest(.head, address))
        }
        do throws(TLSError) {
            switch request {
            case .directory, .nonce: step = .ask(HTTPClientRequest(.get, wish.directory))
            case .account: try post(newAccount(directory.newAccount), to: directory.newAccount)
            case .order:
                let identifiers = [ACMEMessages.NewOrder.Identifier(value: wish.name)]
                try post(ACMEMessages.encode(ACMEMessages.NewOrder(identifiers: identifiers)), to: directory.newOrder)
            case .orderStatus: try post(nil, to: order)
            case .authorization: try post(nil, to: state?.authorizations?.first)
            case .challenge: try post(ACMEMessages.encode(ACMEMessages.Empty()), to: challengeAddress)
            case .finalization:
                let csr = Base64.url.encode(try wish.key.certificateRequest(for: wish.name))
                try post(ACMEMessages.encode(ACMEMessages.FinalizeRequest(csr: csr)), to: state?.finalize)
            case .certificate: try post(nil, to: state?.certificate)
            }
        } catch { step = .failed(.unusable(error)) }
    }

    private func newAccount(_ address: String) -> [UInt8] {
        var account = ACMEMessages.NewAccount(contact: wish.email.map { ["mailto:\($0)"] })
        account.externalAccountBinding = wish.externalAccount.map {
            FlattenedJWS(binding: wish.accountKey, to: $0, address: address)
        }
        return ACMEMessages.encode(account)
    }

    private mutating func post(_ payload: [UInt8]?, to text: String?) throws(TLSError) {
        guard let text, isAddress(text), let address = HTTPURL(text) else { return fail("a URL is missing or invalid") }
        let message = try FlattenedJWS(
            payload, to: text, nonce: nonce ?? "", key: wish.accountKey, account: request == .account ? nil : account)
        // A nonce is valid for only one request.
        nonce = nil
        step = .ask(
            HTTPClientRequest(
                .post, address, fields: [("Content-Type", "application/jose+json")], body: ACMEMessages.encode(message))
        )
    }
}
