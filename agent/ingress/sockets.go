package ingress

// Paths on an ingress machine.
const (
	// RelayDir lies in a directory that only root may enter. The proxy's unit binds it to
	// RelayDirInside. It outlasts clusterd, and has RelaySocket while clusterd runs.
	RelayDir       = "/run/clusterd/ingress/relay"
	RelayDirInside = "/run/clusterd-relay"
	RelaySocket    = "api.sock"
	// ConfirmSocket is in RelayDir, too. systemd holds it for clusterd-confirm.service.
	ConfirmSocket = "confirm.sock"
	// BackendsSocket is the same for clusterd-to-backends.service.
	BackendsSocket = "backends.sock"
	// PKILink leads these services to the machine's certificate. The proxy can't see it.
	PKILink = "/run/clusterd/ingress/pki"
	// ControlSocket is held by systemd, and only root may connect.
	ControlSocket = "/run/clusterd-ingress.sock"
	// SelectedFile is in clusterd's data directory while the machine has the proxy.
	SelectedFile = "ingress.json"
	// StateDir has the proxy's table and the keys of the sites.
	StateDir = "/var/lib/private/clusterd-ingress"
	// RunDir belongs to the proxy's user, by which the machine's rules know its connections.
	RunDir = "/run/clusterd-ingress"
)

// The headers that say where a call on ConfirmSocket is to go.
const (
	PrimaryHeader = "Clusterd-Holder"
	AddressHeader = "Clusterd-Address"
)
