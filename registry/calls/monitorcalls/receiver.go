// This file declares the calls about receivers of notifications, and keeps their URLs sealed.
//
// A [NotificationSender] opens a URL only to hand it to clusterd-notify. Package engine/task/notify decides what is
// sent.

package monitorcalls

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Limits of receivers.
const (
	ReceiversMax    = 20
	ReceiverNameMax = 63
	URLBytesMax     = 4 << 10
	MuteDaysMax     = 30
	MuteMax         = MuteDaysMax * 24 * time.Hour
)

// The calls about receivers. No answer contains a URL.
var (
	ListReceiversCall = rpc.Call[api.None, ReceiverList]{Method: "GET", Path: "/receivers",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "The receivers of notifications, without their URLs; a deployer sees none"}
	AddReceiverCall = rpc.Call[NewReceiver, AddedReceiver]{Method: "PUT", Path: "/receivers/{receiver}", Allow: api.ForAdmins, Audit: "receiver added",
		Summary: "Add a receiver of notifications, or replace its URL"}
	RemoveReceiverCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/receivers/{receiver}", Allow: api.ForAdmins, Audit: "receiver removed",
		Summary: "Remove a receiver of notifications"}
	TestReceiverCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/receivers/{receiver}/test", Allow: api.ForAdmins, Audit: "receiver tested",
		Summary: "Send a test message to a receiver, or ping a heartbeat"}
	MuteCall = rpc.Call[Mute, Muted]{Method: "POST", Path: "/receiver-mutes", Allow: api.ForAdmins, Audit: "receiver mute changed",
		Summary: "Send no messages to a receiver, or to any, for a time; or end that"}
)

// ReceiverList is the answer of [ListReceiversCall].
type ReceiverList struct {
	Receivers []Receiver    `json:"receivers"` // by name
	Stale     time.Duration `json:"staleNanoseconds,omitempty"`
}

// Receiver is where notifications go.
type Receiver struct {
	Name         string    `json:"name"`
	Kind         string    `json:"kind"` // ntfy, slack, discord, mail, webhook or heartbeat
	Who          string    `json:"who,omitempty"`
	Sent         time.Time `json:"sent,omitzero"`     // when it got its last message; zero for a heartbeat
	Failure      string    `json:"failure,omitempty"` // why it gets nothing; a fix may follow a semicolon
	FailingSince time.Time `json:"failingSince,omitzero"`
	MutedUntil   time.Time `json:"mutedUntil,omitzero"` // zero: it is not muted
}

// Mute is the request of [MuteCall].
type Mute struct {
	Name string        `json:"name,omitempty"` // empty: all receivers but the heartbeats
	For  time.Duration `json:"forNanoseconds"` // zero ends the mute
}

// Muted is the answer of [MuteCall].
type Muted struct {
	Names []string  `json:"names"`
	Until time.Time `json:"until,omitzero"`
}

// NewReceiver is the request of [AddReceiverCall].
type NewReceiver struct {
	URL       string `json:"url"`
	Heartbeat bool   `json:"heartbeat,omitempty"`
}

// AddedReceiver is the answer of [AddReceiverCall].
type AddedReceiver struct {
	Kind     string `json:"kind"`
	Replaced bool   `json:"replaced,omitempty"`
}

// ValidateReceiverName refuses what can't be the name of a receiver. Its error doesn't repeat the name, which
// may be a URL in the wrong place.
func ValidateReceiverName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if name == "" || len(name) > ReceiverNameMax || strings.Trim(name, letters+"._-") != "" || !strings.Contains(letters, name[:1]) {
		return api.BadRequest("that is not a receiver's name; use up to %d letters, digits and . _ -, beginning with a letter or digit", ReceiverNameMax)
	}
	return nil
}
