package replica

// The service takes orders at Socket, and calls of the API at CallSocket. The first connection starts it.
const (
	Socket     = "/run/clusterd/copies.sock"
	CallSocket = "/run/clusterd/copies-calls.sock"
)

// Unit is the service's name in systemd.
const Unit = "clusterd-copies.service"

// Orders is what the service is to do.
type Orders struct {
	Machine    string           `json:"machine"`
	PKI        string           `json:"pki"`        // the directory of the machine's certificate
	Secrets    string           `json:"secrets"`    // the directory with a directory of secrets for each unit
	FenceEnded string           `json:"fenceEnded"` // a file that exists while the machine has fenced its units
	Pool       string           `json:"pool"`       // the value of Pool=
	Datasets   map[string]Order `json:"datasets"`
}

// Order is what the service is to do with one dataset.
type Order struct {
	Record []byte `json:"record"` // a registry.Dataset
	InUse  bool   `json:"inUse"`  // a unit here may write to it, or start at any time
}

// Reports are those of all datasets that the machine has, or has orders for, by name.
type Reports map[string]Report

// Report is the state of one dataset.
type Report struct {
	Record []byte `json:"record"` // a registry.DatasetCopy
	Serves bool   `json:"serves"` // the record's volumes are writable here, in the record's term
}
