package receiver

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Limits of receivers.
const (
	CountMax    = 20
	NameMax     = 63
	URLBytesMax = 4 << 10
	MuteDaysMax = 30
	MuteMax     = MuteDaysMax * 24 * time.Hour
)

// The calls about receivers. No answer contains a URL.
var (
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/receivers", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The receivers of notifications, without their URLs; a deployer sees none"}
	AddCall = rpc.Call[Addition, Added]{Method: "PUT", Path: "/receivers/{receiver}", Allow: api.ForAdmins, Audit: "receiver added",
		Summary: "Add a receiver of notifications, or replace its URL"}
	RemoveCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/receivers/{receiver}", Allow: api.ForAdmins, Audit: "receiver removed",
		Summary: "Remove a receiver of notifications"}
	TestCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/receivers/{receiver}/test", Allow: api.ForAdmins, Audit: "receiver tested",
		Summary: "Send a test message to a receiver, or ping a heartbeat"}
	MuteCall = rpc.Call[Mute, Muted]{Method: "POST", Path: "/receiver-mutes", Allow: api.ForAdmins, Audit: "receiver mute changed",
		Summary: "Send no messages to a receiver, or to any, for a time; or end that"}
)

// List is the answer of [ListCall].
type List struct {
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

// Addition is the request of [AddCall].
type Addition struct {
	URL       string `json:"url"`
	Heartbeat bool   `json:"heartbeat,omitempty"`
}

// Added is the answer of [AddCall].
type Added struct {
	Kind     string `json:"kind"`
	Replaced bool   `json:"replaced,omitempty"`
}

// CheckName refuses what can't be the name of a receiver. Its error doesn't repeat the name, which
// may be a URL in the wrong place.
func CheckName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
	if name == "" || len(name) > NameMax || strings.Trim(name, letters+"._-") != "" || !strings.Contains(letters, name[:1]) {
		return api.BadRequest("that is not a receiver's name; use up to %d letters, digits and . _ -, beginning with a letter or digit", NameMax)
	}
	return nil
}
