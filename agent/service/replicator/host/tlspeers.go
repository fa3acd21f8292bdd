package host

// TLSPeers returns the machines whose replicators listen at port, for a caller that is no replicator.
func TLSPeers(port int) Peers { return tlsPeers{port: port} }
