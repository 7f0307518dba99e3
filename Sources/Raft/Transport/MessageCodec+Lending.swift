import Posix

// These extensions encode the grants in heartbeats and the borrower reports in heartbeat replies.

extension BinaryWriter {
    mutating func write(_ grant: LoanGrant?) {
        write(grant != nil)
        guard let grant else { return }
        write(grant.echo)
        write(grant.rights)
        write(grant.isLong)
    }

    mutating func write(_ statement: BorrowerReport?) {
        write(statement != nil)
        guard let statement else { return }
        write(statement.stamp)
        write(statement.isWilling)
        write(statement.returned)
        write(statement.settled)
        write(statement.pauses)
    }

    private mutating func write(_ stamp: BorrowerTimestamp) {
        write(stamp.boot)
        write(stamp.sentAt.nanoseconds)
    }

    private mutating func write(_ rights: [LendableResource]) {
        write(UInt32(rights.count))
        for right in rights {
            write(right.high)
            write(right.low)
        }
    }
}

extension BinaryReader {
    mutating func readGrant() throws(BinaryDecodingError) -> LoanGrant? {
        guard try readFlag("grant") else { return nil }
        return LoanGrant(echo: try readBorrowerStamp(), rights: try readRights(), isLong: try readFlag("long grant"))
    }

    mutating func readStatement() throws(BinaryDecodingError) -> BorrowerReport? {
        guard try readFlag("borrower report") else { return nil }
        return BorrowerReport(
            stamp: try readBorrowerStamp(), isWilling: try readFlag("willingness"), returned: try readRights(),
            settled: try read(upTo: RaftCodingLimits.largestNumber, "a heartbeat round"),
            pauses: try readFlag("pause"))
    }

    private mutating func readBorrowerStamp() throws(BinaryDecodingError) -> BorrowerTimestamp {
        BorrowerTimestamp(
            boot: try read(UInt64.self),
            sentAt: Instant(nanoseconds: try read(upTo: RaftCodingLimits.largestNumber, "an instant")))
    }

    private mutating func readRights() throws(BinaryDecodingError) -> [LendableResource] {
        let count = Int(try read(UInt32.self))
        guard count <= RaftWireLimits.rights else {
            throw .unexpected(at: offset - 4, expected: "at most \(RaftWireLimits.rights) resources")
        }
        var rights: [LendableResource] = []
        for _ in 0..<count { rights.append(LendableResource(high: try read(UInt64.self), low: try read(UInt64.self))) }
        return rights
    }
}
