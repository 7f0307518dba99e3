/// The program version, which `gwnode version` prints and nodes report to each other.
package let gwnodeVersion = "0.5.0"
