extension DefaultsTable {
    static let keepalived = DefaultsTable(
        program: "keepalived",
        rows: [
            Row(.checkedUpstream, "health.timeout", "1s", "a script has until its next run"),
            Row(.checkedUpstream, "health.rise", 1, "one run of a script decides"),
            Row(.checkedUpstream, "health.fall", 1, "one run of a script decides"),
        ])
}
