package fleetv1

import _ "embed"

// Discovery describes the API to programs that generate a client from such a description.
//
//go:embed discovery.json
var Discovery []byte
