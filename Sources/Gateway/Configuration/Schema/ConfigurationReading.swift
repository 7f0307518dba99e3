import Posix

/// What a configuration file came to.
package struct ConfigurationReading<Value: Sendable>: Sendable {
    /// What the text is read for.
    package enum Age: Sendable {
        /// Somebody wants it to be served from now on.
        case new
        /// It is served already: what earlier programs accepted is accepted for ever.
        case stored
    }

    package var value: Value
    /// What would be refused if the text were new.
    package var warnings: [ConfigurationProblem]
    /// Nil where every released program reads the text.
    package var need: LevelNeed?
}

/// Something that programs below a level do not know.
package struct LevelNeed: Equatable, Sendable {
    package var level: FeatureLevel
    /// As an operator knows it: a key of the gateway file, say.
    package var what: String

    package init(level: FeatureLevel, what: String) {
        self.level = level
        self.what = what
    }
}
