import Model
import Posix

extension AssembledConfiguration {
    /// Returns the stored settings that would behave differently above `level`, each with its place and its correction.
    package func settingsSensitive(toRaising level: FeatureLevel) -> [String] {
        (level < .third ? literalSecretReferences : []) + (level < .fifth ? ungrantedChecks : [])
    }

    /// Parts need level 3 too, so only the main file can have these.
    private var literalSecretReferences: [String] {
        main.loaded.secretReferences.map { reference in
            "\(reference.path) in the gateway file has the literal text \(SecretText.reference(to: reference.name)), "
                + "which would become a secret; write $${ for a literal ${"
        }
    }

    private var ungrantedChecks: [String] {
        parts.keys.sorted().flatMap { part in
            upstreams(of: part).compactMap { upstream -> String? in
                guard let program = upstream.ungrantedCheck?.probe.programName else { return nil }
                return
                    "part \(part) checks the upstream \(upstream.name) with the program \(program), which would stop "
                    + "because its grant lacks it; add it to parts[].programs in the gateway file"
            }
        }
    }
}
