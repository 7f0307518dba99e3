/// Applies the minimum rate to a request body. One slow window passes if it brings any data, because a mobile link may
/// be away for most of it.
package struct UploadRateCheck {
    private var wasSlow: Bool = false

    package init() {}

    /// Returns whether the upload may continue after a window in which `bytes` have arrived.
    package mutating func endWindow(bytes: Int, minimum: Int) -> Bool {
        defer { wasSlow = bytes <= minimum }
        return bytes > (wasSlow ? minimum : 0)
    }
}
