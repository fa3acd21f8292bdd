package api

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"time"
)

// Options are the settings of [DialWith].
type Options struct {
	// TLS serves https endpoints, and ssh endpoints with ?tls; nil: there are none.
	TLS *tls.Config
	// Cluster is the ID of the cluster that is meant. Endpoints of other clusters are skipped.
	// Empty: any.
	Cluster string
	// Person says who uses a machine's root account, such as ada@laptop. The history of changes then has
	// this name. Other accounts and certificates ignore it.
	Person string
	// Tunnel returns what carries the connections of an ssh endpoint; nil: each is a login.
	Tunnel func(endpoint string, command SSHCommand) Tunnel
	// Answered is called when an endpoint has served or refused a call. It may be nil.
	Answered func(endpoint string, server Version)
}

// Tunnel carries connections to one clusterd. Its creator closes it.
type Tunnel interface {
	// Open logs in, unless that is done. It may wait for a person.
	Open(ctx context.Context) error
	// Dial returns a new connection.
	Dial(ctx context.Context) (net.Conn, error)
}

// tunnelWait is probeWait for an open tunnel, in which an upload may be ahead of the probe.
const tunnelWait = 10 * time.Second

// HeaderCluster has the ID of the cluster that a call is meant for. Other clusters refuse the call.
const HeaderCluster = "Clusterd-Cluster"

// ReleaseNumber is the release of this source: 6 is 0.6.
const ReleaseNumber = 6

// WayForward tells a user of a release before the previous one how to get to this one.
var WayForward = fmt.Sprintf("upgrade all machines to 0.%d first, or stop clusterd on all machines and then install 0.%d; "+
	"see clusterctl help upgrade", ReleaseNumber-1, ReleaseNumber)

// HeaderRelease has the [ReleaseNumber] of the sender of a request or a response. A machine refuses a
// caller that differs from it by more than one release. In a request, the header is optional.
const HeaderRelease = "Clusterd-Release"

// HeaderPerson has [Options.Person], escaped as in a query.
const HeaderPerson = "Clusterd-Person"

// OtherClusterError says that an endpoint belongs to another cluster than [Options.Cluster].
type OtherClusterError struct{ Endpoint, Has, Want string }

func (e *OtherClusterError) Error() string {
	return "connect to " + e.Endpoint + ": it belongs to cluster " + e.Has + " now, not to " + e.Want
}

// checkCluster refuses the server of another cluster.
func (e endpoint) checkCluster(server Version) error {
	isKnown := e.cluster != "" && server.Cluster != ""
	if !isKnown || server.Cluster == e.cluster {
		return nil
	}
	other := &OtherClusterError{Endpoint: e.name, Has: server.Cluster, Want: e.cluster}
	return unsent(&Problem{Status: http.StatusConflict, Exit: ExitRefused, Message: other.Error(), Err: other})
}
