import Model
import Posix

extension ACMEIssuanceStateMachine {
    /// The names that a failure is likely to affect.
    package enum FailureScope: Sendable {
        case name
        /// The server refused a new order for a reason that may concern the name, the account or the server.
        case newOrder
        case server
    }

    package func scope(of failure: ACMEError) -> FailureScope {
        let isOverload: Bool
        switch failure {
        case .accountRefused, .needsExternalAccount: return .server
        case .unreachable, .unexpectedResponse: isOverload = true
        case .refused(let problem, _):
            isOverload = [.rateLimited, .serverInternal, .userActionRequired].contains(problem.kind)
        case .validationFailed, .validationStalled, .orderInvalid, .noSupportedChallenge, .unknownProfile,
            .unusableCertificate, .dueOnArrival, .dnsFailed, .notStored, .tooManyOrders, .tlsError, .timedOut:
            return .name
        }
        if isFetchingNonce { return .server }
        switch request {
        case .directory, .newAccount, .accountUpdate, .accountStatus: return .server
        case .newOrder: return isOverload ? .newOrder : .name
        case .orderStatus, .finalization, .certificate, .authorization, .challenge: return .name
        }
    }

    mutating func handleError(_ problem: ACMEProblem, retryAfter: Nanoseconds?, at now: Instant) {
        let (kind, refusal) = (problem.kind, ACMEError.refused(problem, retryAfter: retryAfter))
        if kind == .badNonce, badNonceCount < Limit.badNonceRetries {
            badNonceCount += 1
            return send(request)
        }
        let isServerError = kind == .serverInternal && request != .accountUpdate
        if kind == .rateLimited || kind == .badNonce || isServerError || isFetchingNonce {
            return retry(after: refusal, at: now)
        }
        if kind == .externalAccountRequired { return step = .failed(.needsExternalAccount) }
        if kind == .accountDoesNotExist, request != .newAccount { return step = .failed(.accountRefused(problem)) }
        switch request {
        case .accountUpdate:
            // A server may forbid updates, so only a refused order shows that the account is unusable.
            if parameters.email != nil { contactProblem = problem }
            continueWithValidAccount()
        case .accountStatus:
            if kind == .unauthorized { step = .failed(.accountRefused(problem)) } else { continueWithValidAccount() }
        case .newOrder where parameters.replaces != nil:
            // The certificate may belong to a former account, or an earlier order may have claimed to replace it.
            parameters.replaces = nil
            send(.newOrder)
        case .newOrder where kind == .unauthorized:
            orderRefusal = refusal
            send(.accountStatus)
        case .orderStatus where isResuming: replaceOrder()
        // Another node may have requested the validation already.
        case .challenge(let index) where kind == .malformed: noteValidationRequested(index, retryAfter: nil, at: now)
        case .finalization where kind == .orderNotReady: wait(for: .orderStatus, retryAfter, at: now)
        case .directory, .newAccount, .newOrder, .orderStatus, .finalization, .certificate, .authorization, .challenge:
            step = .failed(refusal)
        }
    }

    /// Repeats a request about an existing order after a failure that may pass. Other requests are not repeated,
    /// because the first one may have created something.
    mutating func retry(after failure: ACMEError, at now: Instant) {
        guard retryCount < Limit.retries, failure.retryAfter ?? .zero <= Limit.longestWait else {
            return step = .failed(failure)
        }
        let delay = max(failure.retryAfter ?? .zero, .seconds(2 << UInt64(retryCount)))
        retryCount += 1
        switch request {
        case .directory, .newAccount, .accountUpdate, .accountStatus, .newOrder: step = .failed(failure)
        case .finalization: wait(for: .orderStatus, delay, at: now)
        case .orderStatus, .certificate, .authorization, .challenge: wait(for: request, delay, at: now)
        }
    }
}
