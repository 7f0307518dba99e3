import Posix

// These extensions encode the grants in heartbeats and the borrower reports in heartbeat replies.

extension BinaryWriter {
    mutating func write(_ grant: Grant?) {
        write(grant != nil)
        guard let grant else { return }
        write(grant.echo)
        write(grant.rights)
        write(grant.isLong)
    }

    mutating func write(_ statement: BorrowerStatement?) {
        write(statement != nil)
        guard let statement else { return }
        write(statement.stamp)
        write(statement.isWilling)
        write(statement.returned)
        write(statement.settled)
        write(statement.pauses)
    }

    private mutating func write(_ stamp: BorrowerStamp) {
        write(stamp.boot)
        write(stamp.sentAt.nanoseconds)
    }

    private mutating func write(_ rights: [Right]) {
        write(UInt32(rights.count))
        for right in rights {
            write(right.high)
            write(right.low)
        }
    }
}

extension BinaryReader {
    mutating func readGrant() throws(DecodingFault) -> Grant? {
        guard try readFlag("grant") else { return nil }
        return Grant(echo: try readBorrowerStamp(), rights: try readRights(), isLong: try readFlag("long grant"))
    }

    mutating func readStatement() throws(DecodingFault) -> BorrowerStatement? {
        guard try readFlag("borrower report") else { return nil }
        return BorrowerStatement(
            stamp: try readBorrowerStamp(), isWilling: try readFlag("willingness"), returned: try readRights(),
            settled: try read(upTo: CodingLimit.largestNumber, "a heartbeat round"),
            pauses: try readFlag("pause"))
    }

    private mutating func readBorrowerStamp() throws(DecodingFault) -> BorrowerStamp {
        BorrowerStamp(
            boot: try read(UInt64.self),
            sentAt: Instant(nanoseconds: try read(upTo: CodingLimit.largestNumber, "an instant")))
    }

    private mutating func readRights() throws(DecodingFault) -> [Right] {
        let count = Int(try read(UInt32.self))
        guard count <= WireLimit.rights else {
            throw .unexpected(at: offset - 4, expected: "at most \(WireLimit.rights) resources")
        }
        var rights: [Right] = []
        for _ in 0..<count { rights.append(Right(high: try read(UInt64.self), low: try read(UInt64.self))) }
        return rights
    }
}
