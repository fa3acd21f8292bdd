package api

import (
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Unit is one unit as the cluster knows it. A unit that only runs somewhere,
// unknown to the registry, has Known false.
type Unit struct {
	Name        unit.Name    `json:"name"`
	Known       bool         `json:"known"`
	Hash        unit.Hash    `json:"hash,omitempty"`
	Description string       `json:"description,omitempty"`
	Target      string       `json:"target,omitempty"` // inactive, loaded, launched, gone
	Generation  uint64       `json:"generation,omitempty"`
	Global      bool         `json:"global,omitempty"`
	Overlay     bool         `json:"overlay,omitempty"` // it is an overlay network, and on the machines of its members, if any
	Template    bool         `json:"template,omitempty"`
	Broken      string       `json:"broken,omitempty"` // why its record or file doesn't parse
	Pending     *Pending     `json:"pending,omitempty"`
	States      []UnitState  `json:"states,omitempty"` // one for each machine it is assigned to or seen on, sorted by machine
	Who         string       `json:"who,omitempty"`
	Why         string       `json:"why,omitempty"`
	Set         string       `json:"set,omitempty"` // of units that were applied together
	Changed     time.Time    `json:"changed,omitzero"`
	Version     uint64       `json:"version,omitempty"` // counts its texts, files, images and secrets together, from 1
	Behind      bool         `json:"behind,omitempty"`  // its template has a newer text, which it takes when it is restarted
	Wish        *Wish        `json:"wish,omitempty"`
	Rollout     *Rollout     `json:"rollout,omitempty"`   // nil: its present version has settled wherever it is
	Finished    bool         `json:"finished,omitempty"`  // a job that had its run; it gets another when it is started again
	Failure     string       `json:"failure,omitempty"`   // why that run failed; empty: it didn't
	Activates   unit.Name    `json:"activates,omitempty"` // what a timer, socket or path starts
	Release     *UnitRelease `json:"release,omitempty"`   // nil: no release has changed it, or its turn is still to come
	// OldSecrets are the secrets of which it has another revision than the current one.
	OldSecrets []string `json:"oldSecrets,omitempty"`
	// OpenAccess is what a new definition of the unit would close.
	OpenAccess []OpenAccess `json:"openAccess,omitempty"`
	// OldImages are its images whose latest push it doesn't have.
	OldImages []string `json:"oldImages,omitempty"`
	// Revision is that of the unit's record in the registry; 0: there is none.
	Revision apitypes.Revision `json:"revision,omitempty"`
	// Stale is how old the answer is when the registry itself gave none.
	Stale time.Duration `json:"staleNanoseconds,omitempty"`
	// BackedUp says that its file has Backup=.
	BackedUp bool `json:"backedUp,omitempty"`
}

// Rollout is a change of a launched unit that waits for its turn, or is watched
// until it has settled, or was taken back. It is nil again once it has settled.
type Rollout struct {
	Generation uint64 `json:"generation"`        // of the change, as Applied gave it to the client that made it
	Waiting    int    `json:"waiting,omitempty"` // how many of the unit's machines still run the version before
	// Failed says why the change was taken back: the unit has the version before
	// it again, under a generation of its own. Empty: it wasn't.
	Failed  string         `json:"failed,omitempty"`
	Number  uint64         `json:"number,omitempty"` // of the version that failed
	Failure RolloutFailure `json:"failure,omitzero"` // Failed, in its parts
	// Repaired says that the version which the unit went back to was applied again.
	Repaired bool `json:"repaired,omitempty"`
}

// RolloutFailure is why a new version was taken back.
type RolloutFailure struct {
	Unit        unit.Name `json:"unit"`               // that failed; others of its template go back with it
	Hostname    string    `json:"hostname,omitempty"` // where, if it is a global unit
	Cause       string    `json:"cause"`
	Unplaceable bool      `json:"unplaceable,omitempty"` // it never ran: no machine took it
	StandIn     bool      `json:"standIn,omitempty"`     // its stand-in failed, while the previous version ran on
}

// IsLost says that the unit's machine is dead, and that the unit doesn't run on a grant.
func (s UnitState) IsLost() bool { return s.MachineIs == StateDead && !s.OnGrant }

// UnitState is a unit on one machine: what it is to be there, and what is seen.
type UnitState struct {
	Machine    apitypes.MachineID `json:"machine"`
	Hostname   string             `json:"hostname,omitempty"`
	Address    string             `json:"address,omitempty"`
	MachineIs  string             `json:"machineIs,omitempty"`  // as Machine.State
	Assigned   string             `json:"assigned,omitempty"`   // loaded, launched, gone; empty: unclaimed
	Generation uint64             `json:"generation,omitempty"` // of the assignment
	Follows    bool               `json:"follows,omitempty"`    // it is here for other units of this machine, such as their OnFailure=, and leaves with them
	ForIngress bool               `json:"forIngress,omitempty"` // it is an overlay network that this machine has only for the ingress
	Reported   bool               `json:"reported"`             // the machine has reported it; the rest is then set
	Load       string             `json:"load,omitempty"`
	Active     string             `json:"active,omitempty"` // as systemd says, or Unknown
	Sub        string             `json:"sub,omitempty"`
	Hash       unit.Hash          `json:"hash,omitempty"` // of the file loaded there
	MainPID    uint32             `json:"mainPID,omitempty"`
	Result     string             `json:"result,omitempty"`
	ExitStatus int32              `json:"exitStatus,omitempty"`
	Reason     string             `json:"reason,omitempty"`
	Done       uint64             `json:"done,omitempty"` // the generation the machine has carried out
	Unclaimed  bool               `json:"unclaimed,omitempty"`
	Since      time.Time          `json:"since,omitzero"`
	// SharesHostname says that another machine of the cluster has the same host name.
	SharesHostname bool `json:"sharesHostname,omitempty"`
	// ReasonKind says what Reason means: failure, overtaken, pull, dependency, restore, run or wait.
	// ReasonSubject is the image of a pull, the dependency, or the job whose run is waited for.
	ReasonKind    apitypes.ReasonKind `json:"reasonKind,omitempty"`
	ReasonSubject string              `json:"reasonSubject,omitempty"`
	// WaitingSince is since when a start is under way: by Reason, or because a service is still activating.
	WaitingSince time.Time `json:"waitingSince,omitzero"`
	// MainStarted is when its main process was last started.
	MainStarted time.Time `json:"mainStarted,omitzero"`
	// PreviousRun is how long the run before its last restart lasted, at most; 0: not known.
	PreviousRun time.Duration `json:"previousRunNanoseconds,omitempty"`
	// Repeats says that its previous run lasted, and ended with success. Its restart is no crash.
	Repeats bool `json:"repeats,omitempty"`
	// OnGrant says that its machine has no lease, but that the standbys of a volume there still hear
	// that machine. The state is the last one reported.
	OnGrant bool `json:"onGrant,omitempty"`
	// JustClaimed says that it is assigned, but that the report is from when it was unclaimed.
	JustClaimed bool `json:"justClaimed,omitempty"`
	// LastTrigger is when a timer last elapsed, on whichever machine it was, and
	// NextTrigger when it does next. The first may be a minute out of date.
	LastTrigger time.Time `json:"lastTrigger,omitzero"`
	NextTrigger time.Time `json:"nextTrigger,omitzero"`
	// Ready says that the program itself has reported that it is ready, as with Type=notify.
	Ready bool `json:"ready,omitempty"`
	// Health is the health of its container, if that has a check: starting, healthy, unhealthy.
	Health       string `json:"health,omitempty"`
	HealthReason string `json:"healthReason,omitempty"` // what the check said that made it unhealthy
	// Watch is the result of the extra checks while its version is watched: open, passed, doubted or
	// failed. WatchReason says why they fail.
	Watch       string `json:"watch,omitempty"`
	WatchReason string `json:"watchReason,omitempty"`
	// Frozen says that an operator has frozen it, so that it gets no calls.
	Frozen bool `json:"frozen,omitempty"`
	// Untried says that its routes have yet to pass their first probes, so that visitors get other instances.
	Untried bool `json:"untried,omitempty"`
	// WatchUnknown says why those checks can't tell whether its routes work.
	WatchUnknown string `json:"watchUnknown,omitempty"`
	// NotListening says that a container with data and no health check does not listen yet, as its
	// previous run on this machine did.
	NotListening bool `json:"notListening,omitempty"`
	// ListenerOverdue says that this has lasted for ten minutes, so nothing waits for it any more.
	ListenerOverdue bool `json:"listenerOverdue,omitempty"`
	// Restarts is how often it was started again by itself since its last start.
	Restarts uint32 `json:"restarts,omitempty"`
	// OOMKills is how many processes of this version the kernel has killed there for lack of
	// memory. OutOfMemory says that such a kill ended the last run that has ended.
	OOMKills    uint32 `json:"oomKills,omitempty"`
	OutOfMemory bool   `json:"outOfMemory,omitempty"`
	// LastOOM is the time of the latest kill. OOMPause is the longest pause between the latest kills; 0: the
	// latest was a single one.
	LastOOM  time.Time     `json:"lastOOM,omitzero"`
	OOMPause time.Duration `json:"oomPauseNanoseconds,omitempty"`
	// DeadSince is since when it is inactive, if it should run and nothing is going to start it. StoppedWith is
	// the inactive unit that it is bound to, if any.
	DeadSince   time.Time `json:"deadSince,omitzero"`
	StoppedWith unit.Name `json:"stoppedWith,omitempty"`
	// OutputBlocked says that its container waits, because its output can't be written.
	OutputBlocked bool `json:"outputBlocked,omitempty"`
	// Withdrawn says that it is about to be stopped, and gets no new calls.
	Withdrawn bool `json:"withdrawn,omitempty"`
	// PodUnready says why a running pod gets no calls: one of its containers is not ready.
	PodUnready string `json:"podUnready,omitempty"`
	// Ingress says of a running unit with Route= that it doesn't listen yet, why the ingress can't
	// call it, or that it finishes its requests; empty: it serves.
	Ingress string `json:"ingress,omitempty"`
	// StandIn is nil unless a second copy runs beside it for a restart.
	StandIn *StandIn `json:"standIn,omitempty"`
	// FirstRefusal is nil unless this generation was placed on another machine first, which refused it.
	FirstRefusal *MachineRefusal `json:"firstRefusal,omitempty"`
}

// MachineRefusal is a machine's refusal of a unit that was assigned to it.
type MachineRefusal struct {
	Machine apitypes.MachineID `json:"machine"`
	Address string             `json:"address,omitempty"`
	Reason  string             `json:"reason"` // as UnitState.Reason

	Hostname       string `json:"hostname,omitempty"`
	SharesHostname bool   `json:"sharesHostname,omitempty"` // as in UnitState
}

// Unknown is the state of a unit on a machine that is not heard from: the unit may or may
// not be running.
const Unknown = "unknown"

// Pending says why a unit is not placed.
type Pending struct {
	Text       string    `json:"text"`
	Generation uint64    `json:"generation,omitempty"` // of the unit, when this was found
	Refusals   []Refusal `json:"refusals,omitempty"`
	// KeepsVersion says that no machine takes the unit's new version, and that it goes on with the previous one.
	KeepsVersion bool `json:"keepsVersion,omitempty"`
	// Blocker is what keeps the unit on a machine that it should leave; empty: Text says it.
	Blocker string `json:"blocker,omitempty"`
}

// Refusal is one rule that keeps a unit off some machines.
type Refusal struct {
	Rule     string               `json:"rule"`
	Detail   string               `json:"detail"`
	Machines []apitypes.MachineID `json:"machines"`         // at most 20
	Others   int                  `json:"others,omitempty"` // how many more there are
	Names    []string             `json:"names,omitempty"`  // of Machines, as messages have them
}

// Machine is one machine of the cluster.
type Machine struct {
	ID       apitypes.MachineID `json:"id"`
	Hostname string             `json:"hostname"`
	Address  string             `json:"address"`
	API      string             `json:"api,omitempty"`
	Gate     string             `json:"gate,omitempty"`
	State    string             `json:"state"` // alive, suspect, away, silent, dead
	Why      string             `json:"why,omitempty"`
	Member   bool               `json:"member"` // a voting member of etcd; false for a learner
	Leader   bool               `json:"leader"` // leads the engine
	Metadata map[string]string  `json:"metadata,omitempty"`
	Facts    map[string]string  `json:"facts,omitempty"`
	Memory   uint64             `json:"memoryBytes,omitempty"`
	CPUs     uint32             `json:"cpus,omitempty"`
	Software string             `json:"software,omitempty"`
	Units    int                `json:"units"`
	Cordon   bool               `json:"cordon,omitempty"`
	Drain    bool               `json:"drain,omitempty"`
	Damaged  bool               `json:"damaged,omitempty"` // its settings can't be read in full
	Boot     string             `json:"boot,omitempty"`    // its current boot; changes with each reboot
	// Reboot is set while the machine is to be rebooted, and if the reboot failed.
	// RebootNeeded says why its system wants a reboot.
	Reboot       *Reboot `json:"reboot,omitempty"`
	RebootNeeded string  `json:"rebootNeeded,omitempty"`
	// MemberFault says why the etcd member of a control machine doesn't run, though the
	// machine does. DiskPercent is how full its disk is, from 80 on and in steps of five.
	MemberFault string `json:"memberFault,omitempty"`
	DiskPercent uint32 `json:"diskPercent,omitempty"`
	Choice      string `json:"choice,omitempty"` // Promoted, Demoted, Unwilling or Worker; empty: the cluster chooses its role
	// DiskInodes says that DiskPercent counts inodes, which are scarcer there than bytes. DiskUsers
	// names the largest users of that disk, for people.
	DiskInodes bool   `json:"diskInodes,omitempty"`
	DiskUsers  string `json:"diskUsers,omitempty"`
	// RegistryCopy says that this ordinary machine keeps a copy of the registry, so that clusterd
	// recover works there. RegistryCopyFault says why one that should keep a copy doesn't.
	RegistryCopy      bool   `json:"registryCopy,omitempty"`
	RegistryCopyFault string `json:"registryCopyFault,omitempty"`
	// PathFaults are the network paths that the machine has found closed.
	PathFaults []PathFault `json:"pathFaults,omitempty"`
	// Gaps are the ways in which the machine's protections differ from the cluster's.
	Gaps []ProtectionGap `json:"gaps,omitempty"`
	// Release is that of the machine's clusterd, such as 0.6.
	Release string `json:"release,omitempty"`
	// Floor is the oldest release that the cluster admits. Only control machines report it.
	Floor string `json:"floor,omitempty"`
	// Where the Metadata comes from: what the machine says of itself, and what
	// operators set to override that.
	Own   map[string]string `json:"own,omitempty"`
	Set   map[string]string `json:"set,omitempty"`
	Unset []string          `json:"unset,omitempty"`

	// SharesHostname says that another machine of the cluster has the same host name.
	SharesHostname bool `json:"sharesHostname,omitempty"`
}

// ProtectionGap is a protection, such as a rule for signatures, that a machine or the cluster lacks.
type ProtectionGap struct {
	Kind string `json:"kind"` // a machine has at most one of each
	What string `json:"what"`
	Fix  string `json:"fix"`
}

// PathFault is a network path of a machine on which packets were lost.
type PathFault struct {
	Kind string `json:"kind"` // such as cluster, ingress, names or forward; a machine has at most one of each
	What string `json:"what"`
	Fix  string `json:"fix"` // a command for that machine, if the cause is there
}

// What an operator can choose for a machine: to be a control machine, or not to be one.
const (
	Promoted  = "promoted"
	Demoted   = "demoted"
	Unwilling = "Control=no" // said of a control machine, in its own configuration
	Worker    = "worker"     // admitted by a worker token, and so never a control machine
)

// Removal is the answer to a machine's removal.
type Removal struct {
	// Leaving says that etcd may still need the machine's member. Once it doesn't,
	// the machine's clusterd says that the machine was removed.
	Leaving bool `json:"leaving,omitempty"`
}

// Apply asks for changes of units, all or none of which are begun. Files holds
// the bytes of unit files the changes name by hash.
type Apply struct {
	Files   map[unit.Hash][]byte `json:"files,omitempty"`
	Changes []Change             `json:"changes"`
	Why     string               `json:"why,omitempty"`
	// AllowUnknown turns sections and keys that systemd would ignore into notes;
	// otherwise they are refused.
	AllowUnknown bool `json:"allowUnknown,omitempty"`
	// AllowStatusChange accepts any response from the routes of the new versions, such as a 503 for maintenance.
	AllowStatusChange bool `json:"allowStatusChange,omitempty"`
	// AssumeSecrets are secrets that a dry run takes to be set in the units' set. Other calls ignore them.
	AssumeSecrets []string `json:"assumeSecrets,omitempty"`

	Since apitypes.Revision `json:"-"` // like WithSince, which takes precedence; 0: no condition
	// OnTrial is set only by the server: the new revisions of secrets that are taken back if one of
	// these units fails.
	OnTrial map[string]uint64 `json:"-"`
	// Databases is set only by the server: for each client, the unit with which it shares such a secret.
	Databases map[unit.Name]unit.Name `json:"-"`
}

// Change is the requested change of one unit.
type Change struct {
	Name unit.Name `json:"name"`
	// File is the unit's new file; empty leaves it. An instance without a file
	// of its own takes its template's.
	File unit.Hash `json:"file,omitempty"`
	// Target is inactive, loaded, launched or gone; empty leaves it, or makes a
	// new unit inactive.
	Target string `json:"target,omitempty"`
	// Replace allows a File other than the unit's present one.
	Replace bool `json:"replace,omitempty"`
	// Restart restarts the unit though nothing else changes.
	Restart bool `json:"restart,omitempty"`
	// Recreate, with Restart, discards the files that a compose service has written outside its volumes.
	Recreate bool `json:"recreate,omitempty"`
	// Watch has the machines check a service closely after this start; see UnitState.Watch.
	Watch bool `json:"watch,omitempty"`
	// Existing refuses, as unknown, a unit that is not in the registry yet,
	// though its template may be.
	Existing bool `json:"existing,omitempty"`
	// Set is the set of units that it belongs to from now on; empty leaves that.
	Set string `json:"set,omitempty"`
	// Version brings a version of the unit's history back, as a new version; 0: none.
	Version uint64 `json:"version,omitempty"`

	// Images gives images other digests, by their names in the file, as a new version;
	// those that aren't named keep theirs. With an empty one, the image is looked up by
	// its name.
	Images map[string]string `json:"images,omitempty"`

	NewSecrets bool `json:"newSecrets,omitempty"` // the unit takes the current values of its secrets
	NewImages  bool `json:"newImages,omitempty"`  // the unit takes the latest push of each of its images

	// OneOff makes a new unit of a set that releases ignore. It is destroyed when it ends, or has no
	// lease from PUT /sets/{set}/one-offs/{unit}.
	OneOff bool `json:"oneOff,omitempty"`
}

// Applied is the units after the changes, in the changes' order, each with
// the generation that a client waits for.
type Applied struct {
	Units    []Unit            `json:"units"`
	Revision apitypes.Revision `json:"revision"`
	Notes    []string          `json:"notes,omitempty"` // things worth knowing, e.g. an inert [Install]
	// Tightens says that some route now refuses callers, or waits for a standby, where it did not.
	Tightens bool `json:"tightens,omitempty"`
}

// VerifyRequest asks a machine's systemd to check unit files, which are not
// submitted. The files must have different names.
type VerifyRequest struct {
	Files []VerifyFile `json:"files"`
	// Machine is the machine to ask, as an operator may write it; empty means one
	// that the unit may be placed on. It is not needed when a machine is asked
	// directly.
	Machine apitypes.MachineID `json:"machine,omitempty"`
	// AllowUnknown turns sections and keys that systemd doesn't know into warnings.
	AllowUnknown bool `json:"allowUnknown,omitempty"`
	// Alone ignores the machine's own units, which is faster: it is not checked
	// whether a file's dependencies exist.
	Alone bool `json:"alone,omitempty"`
	// Names asks a machine which of these units it has of its own. It answers with a line for each.
	// Such a request needs no Files.
	Names []unit.Name `json:"names,omitempty"`
	// HandMade asks in the same way which of these things no unit has made there: volume/NAME,
	// network/NAME or container/NAME.
	HandMade []string `json:"handMade,omitempty"`
}

// VerifyFile is one file of a VerifyRequest.
type VerifyFile struct {
	Name unit.Name `json:"name"`
	File []byte    `json:"file"`
}

// Units is a list, with the age of the copy it was answered from when the
// registry itself did not answer, and what operators should know of the registry.
type Units struct {
	Units  []Unit        `json:"units"`
	Stale  time.Duration `json:"staleNanoseconds,omitempty"`
	Notice string        `json:"notice,omitempty"`
}

// Machines is a list, as Units is.
type Machines struct {
	Machines []Machine     `json:"machines"`
	Stale    time.Duration `json:"staleNanoseconds,omitempty"`
	Notice   string        `json:"notice,omitempty"`
}

// Error is the body of every answer that is not 2xx.
type Error struct {
	Error ErrorBody `json:"error"`
}

// ErrorBody is an error as the API sends it. Exit is the code that clusterctl exits with.
type ErrorBody struct {
	Status  int    `json:"code"` // the HTTP status again
	Exit    int    `json:"exit"`
	Message string `json:"message"`
	ID      ID     `json:"id,omitempty"` // the kind of error, as clusterctl errors lists them

	Unprotects *Unprotection `json:"unprotects,omitempty"` // only with the ID of that name
}

// JournalOptions are those of journalctl(1) that the API passes on.
type JournalOptions struct {
	Lines  int // -1 all
	Follow bool
	Output string // short, cat, json, ...
	Since  string
}

// Version is what a clusterd says of itself.
type Version struct {
	Version string             `json:"version"`
	Cluster string             `json:"cluster"`
	Machine apitypes.MachineID `json:"machine"`
	Control bool               `json:"control"`
}

// The words of Machine.State.
const (
	StateAlive   = "alive"   // it keeps its lease
	StateSuspect = "suspect" // it does, but gossip can't reach it
	StateAway    = "away"    // its clusterd was stopped; its units are held
	StateSilent  = "silent"  // its lease is gone, not yet long enough to be dead
	StateDead    = "dead"
)

// The words of Unit.Target and UnitState.Assigned.
const (
	TargetInactive = "inactive"
	TargetLoaded   = "loaded"
	TargetLaunched = "launched"
	TargetGone     = "gone"
)

// Wish is a one-time request to move a unit to a machine. It is removed when the
// unit is there. If the unit won't be moved, it is kept with Declined until the
// unit's next change.
type Wish struct {
	Machine  apitypes.MachineID `json:"machine"`
	Hostname string             `json:"hostname,omitempty"`
	Who      string             `json:"who,omitempty"`
	Declined []string           `json:"declined,omitempty"` // what keeps the unit off that machine
}

// MoveRequest asks that a unit move to a machine, given as an operator may write it.
type MoveRequest struct {
	Machine string `json:"machine"`
}

// On is the unit's state on a machine; nil if it is neither assigned nor seen there.
func (u *Unit) On(m apitypes.MachineID) *UnitState {
	for i := range u.States {
		if u.States[i].Machine == m {
			return &u.States[i]
		}
	}
	return nil
}

// The values of [UnitState.Watch].
const (
	WatchOpen    = "open"
	WatchPassed  = "passed"
	WatchDoubted = "doubted"
	WatchFailed  = "failed"
)

// AwaitsRestore says that the unit doesn't run, and lacks its data. Its machine confirms no stop meanwhile.
func (s UnitState) AwaitsRestore() bool {
	return s.ReasonKind == apitypes.KindRestore && (s.Active == "" || s.Active == "inactive")
}

// Cause returns Reason with its kind. One without a kind is a failure.
func (s UnitState) Cause() apitypes.Reason {
	if s.ReasonKind == "" {
		return apitypes.FailureReason(s.Reason)
	}
	return apitypes.Reason{Kind: s.ReasonKind, Subject: s.ReasonSubject, Text: s.Reason}
}
