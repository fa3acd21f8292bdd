// Builds fleet's own client, see make fleetctl. Its releases name no versions of what they
// import: these are the newest that it still compiles with.
module github.com/clusterd/clusterd/functional/testdata/fleetctl

go 1.27.0

require (
	github.com/coreos/etcd v3.3.27+incompatible
	github.com/coreos/fleet v1.0.0
	github.com/prometheus/client_golang v0.9.4
	github.com/vishvananda/netlink v1.0.0
	google.golang.org/api v0.5.0
	google.golang.org/grpc v1.26.0
)

require (
	github.com/coreos/go-semver v0.3.1 // indirect
	github.com/coreos/go-systemd v0.0.0-20191104093116-d3cd4ed1dbcf // indirect
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/spf13/cobra v1.10.2 // indirect
	github.com/spf13/pflag v1.1.0 // indirect
	github.com/vishvananda/netns v0.0.5 // indirect
)
