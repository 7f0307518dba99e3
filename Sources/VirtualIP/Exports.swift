// These types have modules of their own so that the gateway's modules need not wait for this one, nor be rebuilt with it.
@_exported import VirtualIPConnections
@_exported import VirtualIPModel
