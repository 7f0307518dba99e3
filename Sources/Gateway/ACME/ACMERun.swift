import Posix
import TLS

/// Gets one certificate from an authority (RFC 8555): says what to do next, and takes what came of it. It has no clock and no
/// sockets, and any node can go on with the order of another one.
package struct ACMERun {
    /// What an authority gave to a customer, to bind an account to.
    package struct ExternalAccount: Equatable, Sendable {
        package var id: String
        package var key: [UInt8]

        package init(id: String, key: [UInt8]) {
            self.id = id
            self.key = key
        }
    }

    /// What is wanted, and of whom.
    package struct Wish {
        package var name: String
        package var directory: WebAddress
        package var email: String?
        package var externalAccount: ExternalAccount?
        /// Those that can be answered, the best first.
        package var challenges: [ACMEChallenge.Kind]
        package var accountKey: PrivateKey
        /// That of the certificate.
        package var key: PrivateKey

        package init(
            name: String, directory: WebAddress, email: String?, externalAccount: ExternalAccount? = nil,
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
        /// To be sent; `receive` takes what comes of it. All others but the last two go on with `proceed`.
        case ask(HTTPCall)
        /// Save this address of the account. The next leader needs it.
        case keepAccount(String)
        /// The same of the order.
        case keepOrder(String)
        /// Every node has to show this before the authority looks.
        case show(ACMEChallenge)
        case wait(until: Instant)
        /// The certificate in PEM, followed by those of its issuers.
        case issued([UInt8])
        case failed(ACMEFailure)
    }

    private enum Request {
        case directory, nonce, account, order, orderStatus, authorization, challenge, finalization, certificate
    }

    private enum Limit {
        /// Of good nonces that are refused in a row.
        static let refusedNonces = 20
        static let nonceBytes = 512
        static let run = Nanoseconds.seconds(600)
        static let pause = 1...60
        static let longPause = 1...(7 * 86_400)
    }

    package private(set) var step: Step
    private let wish: Wish
    private let deadline: Instant
    private var account: String?
    private var order: String?
    private var directory: ACMEMessages.Directory?
    private var request = Request.directory
    /// The request to send once there is a nonce, or after a pause.
    private var next = Request.directory
    private var nonce: String?
    private var refusedNonces = 0
    private var state: ACMEMessages.Order?
    private var challengeAddress = ""
    /// The authority has been told to look.
    private var isAnnounced = false
    private var isProven = false

    /// - Parameters:
    ///   - account: as the authority knows it; nil before it does.
    ///   - order: one that was begun; nil to begin one.
    package init(_ wish: Wish, account: String?, order: String?, at now: Instant) {
        self.wish = wish
        self.account = account
        self.order = account == nil ? nil : order
        deadline = now + Limit.run
        step = .ask(HTTPCall(.get, wish.directory))
    }

    /// After `.keepAccount`, `.keepOrder`, `.show` and `.wait`, once that is done.
    package mutating func proceed(at now: Instant) {
        switch step {
        case .keepAccount: ask(.order)
        case .keepOrder: follow(at: now)
        case .show: ask(.challenge)
        case .wait: ask(next)
        case .ask, .issued, .failed: break
        }
    }

    /// What was issued can not be used.
    package mutating func giveUp(_ failure: ACMEFailure) { step = .failed(failure) }

    /// After `.ask`.
    package mutating func receive(_ result: Result<HTTPAnswer, HTTPCallFailure>, at now: Instant) {
        guard case .ask = step else { return }
        let answer: HTTPAnswer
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

    private mutating func refuse(_ answer: HTTPAnswer, at now: Instant) {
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
        // Another node has told it to look already.
        if request == .challenge, problem.kind == .malformed {
            isAnnounced = true
            return wait(for: .authorization, answer, at: now)
        }
        // An order that was begun long ago may be forgotten.
        if request == .orderStatus, state == nil, answer.status < 500, problem.kind != .rateLimited {
            order = nil
            return ask(.order)
        }
        if problem.kind == .externalAccountRequired { return step = .failed(.needsExternalAccount) }
        let pause = answer["Retry-After"].flatMap { Int($0) }.map { Self.seconds($0, Limit.longPause) }
        step = .failed(.refused(problem, retryAfter: pause))
    }

    private mutating func take(_ answer: HTTPAnswer, at now: Instant) {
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
            if nonce == nil { fail("no nonce") } else { ask(next) }
        case .account:
            guard let address = answer["Location"], isAddress(address) else {
                return fail("an account without an address")
            }
            account = address
            step = .keepAccount(address)
        case .order:
            guard let address = answer["Location"], isAddress(address) else {
                return fail("an order without an address")
            }
            guard let found = ACMEMessages.decode(ACMEMessages.Order.self, answer.body) else { return fail("no order") }
            (order, state) = (address, found)
            step = .keepOrder(address)
        case .orderStatus, .finalization:
            guard let found = ACMEMessages.decode(ACMEMessages.Order.self, answer.body) else { return fail("no order") }
            state = found
            follow(answer, at: now)
        case .authorization, .challenge: takeAuthorization(answer, at: now)
        case .certificate: step = .issued(answer.body)
        }
    }

    /// Does what the state of the order asks for.
    private mutating func follow(_ answer: HTTPAnswer? = nil, at now: Instant) {
        guard let state else { return ask(.orderStatus) }
        switch state.status {
        case .pending where isProven: wait(for: .orderStatus, answer, at: now)
        case .pending: ask(.authorization)
        case .ready: ask(.finalization)
        case .processing: wait(for: .orderStatus, answer, at: now)
        case .valid: ask(.certificate)
        case .invalid, .deactivated, .expired, .revoked:
            // One that was begun before may have run out.
            guard isAnnounced || state.error != nil else {
                (order, self.state) = (nil, nil)
                return ask(.order)
            }
            step = .failed(.unproven(state.error ?? ACMEProblem(detail: "the order is \(state.status)")))
        }
    }

    private mutating func takeAuthorization(_ answer: HTTPAnswer, at now: Instant) {
        if request == .challenge {
            isAnnounced = true
            return wait(for: .authorization, answer, at: now)
        }
        guard let found = ACMEMessages.decode(ACMEMessages.Authorization.self, answer.body) else {
            return fail("no authorization")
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
            else { return fail("a challenge without a token") }
            challengeAddress = address
            let thumbprint = PublicKeyDocument(wish.accountKey).thumbprint
            step = .show(ACMEChallenge(kind: kind, token: token, authorization: "\(token).\(thumbprint)"))
        case .invalid, .deactivated, .expired, .revoked:
            let problem = challenges.lazy.compactMap(\.error).first
            step = .failed(.unproven(problem ?? ACMEProblem(detail: "the authorization is \(found.status)")))
        }
    }

    private mutating func wait(for request: Request, _ answer: HTTPAnswer?, at now: Instant) {
        guard now < deadline else { return step = .failed(.timedOut) }
        next = request
        let seconds = answer?["Retry-After"].flatMap { Int($0) } ?? Limit.pause.lowerBound
        step = .wait(until: now + Self.seconds(seconds, Limit.pause))
    }

    private static func seconds(_ count: Int, _ range: ClosedRange<Int>) -> Nanoseconds {
        .seconds(UInt64(min(max(count, range.lowerBound), range.upperBound)))
    }

    private mutating func fail(_ what: String) { step = .failed(.unexpected(what)) }

    private func isAddress(_ text: String) -> Bool { WebAddress(text)?.isSecure == wish.directory.isSecure }

    // MARK: Requests

    private mutating func ask(_ request: Request) {
        guard let directory else { return fail("no directory") }
        self.request = request
        if nonce == nil {
            (next, self.request) = (request, .nonce)
            guard let address = WebAddress(directory.newNonce) else { return fail("no address for nonces") }
            return step = .ask(HTTPCall(.head, address))
        }
        do throws(TLSFailure) {
            switch request {
            case .directory, .nonce: step = .ask(HTTPCall(.get, wish.directory))
            case .account: try post(newAccount(directory.newAccount), to: directory.newAccount)
            case .order:
                let identifiers = [ACMEMessages.NewOrder.Identifier(value: wish.name)]
                try post(ACMEMessages.encode(ACMEMessages.NewOrder(identifiers: identifiers)), to: directory.newOrder)
            case .orderStatus: try post(nil, to: order)
            case .authorization: try post(nil, to: state?.authorizations?.first)
            case .challenge: try post(ACMEMessages.encode(ACMEMessages.Empty()), to: challengeAddress)
            case .finalization:
                let csr = Base64.url.encode(try wish.key.certificateRequest(for: wish.name))
                try post(ACMEMessages.encode(ACMEMessages.Finalization(csr: csr)), to: state?.finalize)
            case .certificate: try post(nil, to: state?.certificate)
            }
        } catch { step = .failed(.unusable(error)) }
    }

    private func newAccount(_ address: String) -> [UInt8] {
        var account = ACMEMessages.NewAccount(contact: wish.email.map { ["mailto:\($0)"] })
        account.externalAccountBinding = wish.externalAccount.map {
            SignedMessage(binding: wish.accountKey, to: $0, address: address)
        }
        return ACMEMessages.encode(account)
    }

    private mutating func post(_ payload: [UInt8]?, to text: String?) throws(TLSFailure) {
        guard let text, isAddress(text), let address = WebAddress(text) else { return fail("an address is missing") }
        let message = try SignedMessage(
            payload, to: text, nonce: nonce ?? "", key: wish.accountKey, account: request == .account ? nil : account)
        // Each is good for one request.
        nonce = nil
        step = .ask(
            HTTPCall(
                .post, address, fields: [("Content-Type", "application/jose+json")], body: ACMEMessages.encode(message))
        )
    }
}
