import Posix

/// Tells a node that `gwnode demo` has started it.
package enum DemoEnvironment {
    private static let variable: String = "GWNODE_DEMO"

    package static let assignment: String = "\(variable)=1"
    static let isSet: Bool = environmentVariable(variable) != nil
}
