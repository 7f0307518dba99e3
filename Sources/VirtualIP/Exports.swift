// These types have a module of their own only so that the gateway's Model can be compiled alongside this one.
@_exported import VirtualIPModel
