package let maxVirtualAddresses = 16
