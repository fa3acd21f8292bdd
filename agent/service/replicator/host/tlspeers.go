package host

// TLSPeers returns the machines whose keepers listen at port, for a caller that is no keeper.
func TLSPeers(port int) Peers { return tlsPeers{port: port} }
