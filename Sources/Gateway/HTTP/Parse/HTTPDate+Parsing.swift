extension HTTPDate {
    private static let maxLength = 64

    /// Parses an HTTP date in any of the three formats of RFC 9110 section 5.6.7 into seconds since 1970. Returns nil
    /// if the text is not a date.
    public static func seconds(in text: UnsafeRawBufferPointer) -> Int64? {
        guard text.count <= maxLength else { return nil }
        var numbers = InlineArray<5, Int64>(repeating: 0)
        var (count, month, monthPosition, index) = (0, Int64(0), 0, 0)
        while index < text.count {
            let start = index
            if 0x30...0x39 ~= text[index] {
                guard count < numbers.count else { return nil }
                while index < text.count, 0x30...0x39 ~= text[index], index < start + 4 {
                    numbers[count] = numbers[count] * 10 + Int64(text[index] - 0x30)
                    index += 1
                }
                count += 1
            } else {
                while index < text.count, text[index].isASCIILetterOrDigit, text[index] > 0x39 {
                    index += 1
                }
                if index - start == 3, month == 0 {
                    (month, monthPosition) = (Self.month(text, at: start), count)
                } else if index == start {
                    index += 1
                }
            }
        }
        guard count == numbers.count, month > 0, monthPosition < 2 else { return nil }
        // The year comes last in `Nov 6 08:49:37 1994`, and after the month in `06 Nov 1994 08:49:37` and `06-Nov-94
        // 08:49:37`.
        let (year, time) = monthPosition == 0 ? (numbers[4], 1) : (numbers[1], 2)
        let (hour, minute, second) = (numbers[time], numbers[time + 1], numbers[time + 2])
        guard 1...31 ~= numbers[0], hour < 24, minute < 60, second <= 60 else { return nil }
        let fullYear = year >= 100 ? year : year < 70 ? 2000 + year : 1900 + year
        return daysSince1970(fullYear, month, numbers[0]) * 86_400 + hour * 3600 + minute * 60 + second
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
    private static func daysSince1970(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        let shifted = month > 2 ? year : year - 1
        let (era, yearOfEra) = (shifted / 400, shifted % 400)
        let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
        return era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    }
}
