extension HTTPDate {
    /// Parses an HTTP date in any of the three formats of RFC 9110 section 5.6.7 into seconds since 1970. Returns nil
    /// if the text is not a date. Letter case is ignored, as RFC 9111 section 4.2 asks of caches.
    public static func seconds(in text: UnsafeRawBufferPointer) -> Int64? {
        let weekdayEnd = text.firstIndex { $0 == .comma || $0 == .space } ?? 0
        guard isWeekday(HeadByteRange(offset: 0, count: weekdayEnd), of: text) else { return nil }
        let rest = UnsafeRawBufferPointer(rebasing: text[weekdayEnd...])
        guard weekdayEnd == 3 else { return seconds(in: rest, format: ", DD-NNN-YY HH:MM:SS gmt") }
        return seconds(in: rest, format: ", DD NNN YYYY HH:MM:SS gmt")
            ?? seconds(in: rest, format: " NNN DD HH:MM:SS YYYY") ?? seconds(in: rest, format: " NNN  D HH:MM:SS YYYY")
    }

    private static func isWeekday(_ name: HeadByteRange, of text: UnsafeRawBufferPointer) -> Bool {
        let names: InlineArray<7, StaticString> = [
            "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
        ]
        return names.indices.contains { index in
            let count = name.count == 3 ? 3 : names[index].utf8CodeUnitCount
            return text.equalsIgnoringCase(name, UnsafeRawBufferPointer(start: names[index].utf8Start, count: count))
        }
    }

    /// - Parameter format: `N` stands for a letter of the month's name, and each other capital for a digit.
    private static func seconds(in text: UnsafeRawBufferPointer, format: StaticString) -> Int64? {
        guard text.count == format.utf8CodeUnitCount else { return nil }
        var (year, month, day, hour, minute, second): (Int64, Int64, Int64, Int64, Int64, Int64) = (0, 0, 0, 0, 0, 0)
        var (index, yearDigits) = (0, 0)
        while index < text.count {
            let (symbol, digit) = (Unicode.Scalar(format.utf8Start[index]), Int64(text[index]) - 0x30)
            switch symbol {
            case "N":
                month = Self.month(text, at: index)
                index += 2
            case "A"..."Z" where !(0...9 ~= digit): return nil
            case "Y": (year, yearDigits) = (year * 10 + digit, yearDigits + 1)
            case "D": day = day * 10 + digit
            case "H": hour = hour * 10 + digit
            case "M": minute = minute * 10 + digit
            case "S": second = second * 10 + digit
            case _: guard text[index].lowercased == format.utf8Start[index] else { return nil }
            }
            index += 1
        }
        if yearDigits == 2 { year += year < 70 ? 2000 : 1900 }
        guard year > 0, month > 0, day > 0, hour < 24, minute < 60, second <= 60 else { return nil }
        let days = daysSince1970(year, month, day)
        guard days < daysSince1970(year + month / 12, month % 12 + 1, 1) else { return nil }
        return days * 86_400 + hour * 3600 + minute * 60 + second
    }

    /// Returns the number of the month whose three-letter name is at `start`, or 0 if there is no such month.
    private static func month(_ text: UnsafeRawBufferPointer, at start: Int) -> Int64 {
        let names: StaticString = "janfebmaraprmayjunjulaugsepoctnovdec"
        for month in 0..<12 {
            let name = UnsafeRawBufferPointer(start: names.utf8Start + 3 * month, count: 3)
            if text.equalsIgnoringCase(start..<start + 3, name) { return Int64(month + 1) }
        }
        return 0
    }

    /// Converts a Gregorian date to days since 1970. The calculation starts each year in March, so that the leap day
    /// comes last.
    package static func daysSince1970(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        let shifted = month > 2 ? year : year - 1
        let (era, yearOfEra) = (shifted / 400, shifted % 400)
        let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        return era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    }
}
