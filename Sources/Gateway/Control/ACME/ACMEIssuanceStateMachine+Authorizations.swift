import Model
import Posix

extension ACMEIssuanceStateMachine {
    struct Authorization {
        enum Stage { case unread, offered, published, requested, valid }

        let url: String
        var stage = Stage.unread
        var challenge: ACMEChallenge?
        var challengeURL: String?
        var validationRequests = 0
    }

    private static let maxValidationRequests = 3
    /// RFC 8555 section 8.2 expects retries every 5 to 10 seconds.
    private static let validationRetryDelay = Nanoseconds.seconds(5)

    mutating func startAuthorizations(_ urls: [String], at now: Instant) {
        guard 1...parameters.identifiers.count ~= urls.count else {
            return fail("the order has \(counted(urls.count, "authorization"))")
        }
        authorizations = urls.map { Authorization(url: $0) }
        advanceAuthorizations(at: now)
    }

    /// Publishes all challenges before it requests any validation. A wildcard and its apex have their TXT records at
    /// one name, and the CA's resolver may cache the first answer.
    mutating func advanceAuthorizations(at now: Instant) {
        func first(_ stage: Authorization.Stage) -> Int? { authorizations.firstIndex { $0.stage == stage } }
        if let index = first(.unread) { return send(.authorization(index)) }
        let offered = authorizations.indices.filter { authorizations[$0].stage == .offered }
        if !offered.isEmpty {
            for index in offered { authorizations[index].stage = .published }
            return step = .publishChallenges(offered.compactMap { authorizations[$0].challenge })
        }
        if let index = first(.published) { return send(.challenge(index)) }
        if let index = first(.requested) { return send(.authorization(index)) }
        send(.orderStatus)
    }

    mutating func noteValidationRequested(_ index: Int, retryAfter: Nanoseconds?, at now: Instant) {
        authorizations[index].stage = .requested
        authorizations[index].validationRequests += 1
        if authorizations.contains(where: { $0.stage == .published }) { return advanceAuthorizations(at: now) }
        wait(for: .authorization(index), retryAfter, at: now)
    }

    mutating func handleAuthorization(_ index: Int, _ body: [UInt8], retryAfter: Nanoseconds?, at now: Instant) {
        guard let decoded = ACMEMessages.decode(ACMEMessages.Authorization.self, body) else {
            return fail("invalid authorization object")
        }
        let (challenges, kind) = (decoded.challenges ?? [], authorizations[index].challenge?.kind)
        switch decoded.status {
        case .valid:
            authorizations[index].stage = .valid
            advanceAuthorizations(at: now)
        case .pending, .processing, .ready:
            guard let kind else { return choose(among: challenges, for: index, at: now) }
            guard let problem = challenges.first(where: { $0.type == kind.rawValue })?.error else {
                return wait(for: .authorization(index), retryAfter, at: now)
            }
            guard authorizations[index].validationRequests < Self.maxValidationRequests else {
                return step = .failed(.validationStalled(problem, kind))
            }
            wait(for: .challenge(index), max(retryAfter ?? .zero, Self.validationRetryDelay), at: now)
        case .invalid, .deactivated, .expired, .revoked:
            let failed = challenges.first { $0.error != nil }
            let problem = failed?.error ?? ACMEProblem(detail: "the authorization is \(decoded.status)")
            step = .failed(.validationFailed(problem, kind ?? failed.flatMap { ACMEChallenge.Kind(rawValue: $0.type) }))
        }
    }

    private mutating func choose(among challenges: [ACMEMessages.Challenge], for index: Int, at now: Instant) {
        let usable = parameters.challenges.compactMap { kind in
            challenges.first { $0.type == kind.rawValue }.map { (kind, $0) }
        }
        // A validation that an earlier attempt has started cannot change its type.
        guard let (kind, challenge) = usable.first(where: { $1.status == .processing }) ?? usable.first else {
            return step = .failed(.noSupportedChallenge(offered: challenges.prefix(8).map(\.type)))
        }
        guard let token = challenge.token, ACMEChallenge.isValidToken(token), let url = challenge.url, isValidURL(url)
        else { return fail("the challenge has no valid token or URL") }
        let thumbprint = PublicJWK(parameters.accountKey).thumbprint
        authorizations[index].challenge = ACMEChallenge(
            kind: kind, token: token, keyAuthorization: "\(token).\(thumbprint)")
        authorizations[index].challengeURL = url
        authorizations[index].stage = .offered
        advanceAuthorizations(at: now)
    }
}
