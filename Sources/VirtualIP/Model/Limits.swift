package let maxVirtualAddresses = 256
/// The limit below feature level 4.
package let legacyMaxVirtualAddresses = 16
