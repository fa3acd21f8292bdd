package api

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit"
)

// Sets and their releases.
var (
	SetsCall = Call[None, Sets]{Method: "GET", Path: "/sets", Allow: ForViewers | ForDeployers, Summary: "Applications, with their latest releases"}
	SetCall  = Call[None, Set]{Method: "GET", Path: "/sets/{set}", Query: "revision", Allow: ForViewers | ForDeployers,
		Summary: "An application's releases; with a revision, the answer waits up to 2 s for another"}
	ReleaseUnitsCall = Call[None, ReleaseUnits]{Method: "GET", Path: "/sets/{set}/releases/{release}", Allow: ForViewers | ForDeployers,
		Summary: "The units of a release; with 0, those that the application has now"}
	FailureJournalCall = Call[None, None]{Method: "GET", Path: "/sets/{set}/releases/{release}/journal", Allow: ForViewers | ForDeployers, Media: MediaLines,
		Summary: "The last journal entries of the unit at which a release failed"}
	ReleaseCall = Call[ReleaseRequest, Released]{Method: "POST", Path: "/sets/{set}/releases", Allow: ForOperators | ForDeployers,
		Summary: "Begin a release: change all units of an application, or none", Audit: "unit changed"}
	DryRunReleaseCall = Call[ReleaseRequest, DryRun]{Method: "POST", Path: "/dry-run/sets/{set}/releases", Allow: ForViewers | ForDeployers,
		Summary: "Make all checks of POST /sets/{set}/releases, and change nothing"}
	StoreFilesCall = Call[StoredFiles, None]{Method: "POST", Path: "/sets/{set}/files", Allow: ForOperators,
		Summary: "Store the files of a release that is too large for one request", Audit: "files stored"}
	DestroySetCall = Call[None, DestroyedSet]{Method: "DELETE", Path: "/sets/{set}", Allow: ForOperators | ForDeployers,
		Summary: "Destroy an application's units, and forget its releases", Audit: "unit changed"}
	DryRunDestroySetCall = Call[None, DestroyedSet]{Method: "DELETE", Path: "/dry-run/sets/{set}", Allow: ForViewers | ForDeployers,
		Summary: "List what DELETE /sets/{set} would destroy and leave"}
)

// SetNameMax is how many bytes the name of a set may have, unless it is that of a directory.
const SetNameMax = 100

// CheckSetName refuses what can't be the name of a set.
func CheckSetName(name string) error {
	if name == "" || strings.ContainsFunc(name, func(c rune) bool { return c <= ' ' || c == 0x7f }) || name == "." || name == ".." {
		return BadRequest("--set=%q can't be a name; write one word, %d letters at most", name, SetNameMax)
	}
	return nil
}

// JobTimeout is how long a release waits for a job, unless its request has another limit.
const JobTimeout = 30 * time.Minute

// Limits of what a request adds to the registry's records.
const (
	JobTimeoutDaysMax    = 7
	ReleaseImagesSizeMax = 32 << 10 // bytes in the Images of a ReleaseRequest
	UnitImagesSizeMax    = 8 << 10  // bytes in a unit's images and their digests, after a Change
)

// Sets is a list, as Units is.
type Sets struct {
	Sets   []Set         `json:"sets"`
	Stale  time.Duration `json:"staleNanoseconds,omitempty"`
	Notice string        `json:"notice,omitempty"`
}

// Set is the units that are applied together.
type Set struct {
	Name     string    `json:"name"`
	Releases []Release `json:"releases"` // newest first; in Sets only that one
	// The numbers of units are only in Sets.
	Units      int `json:"units,omitempty"`
	OldSecrets int `json:"oldSecrets,omitempty"` // units that lack the current revision of a secret
	// Revision is that of the set's record in the registry; 0: it has no releases.
	Revision apitypes.Revision `json:"revision,omitempty"`
	// HasDeployers says that a deployer may change the set, or has done so. ForDeployer says that the caller is one.
	HasDeployers bool `json:"hasDeployers,omitempty"`
	ForDeployer  bool `json:"forDeployer,omitempty"`
	// Lifetime and Purge are nil for a set that has none.
	Lifetime *SetLifetime  `json:"lifetime,omitempty"`
	Purge    *SetPurge     `json:"purge,omitempty"`
	Stale    time.Duration `json:"staleNanoseconds,omitempty"`

	PreviousSet
}

// Latest returns the newest release; the zero Release if there is none.
func (s Set) Latest() Release {
	if len(s.Releases) == 0 {
		return Release{}
	}
	return s.Releases[0]
}

// Running returns the newest release whose changes have stayed; false: none is kept.
func (s Set) Running() (Release, bool) {
	for _, r := range s.Releases {
		if r.IsComplete() || r.State == ReleaseFailed && !r.NotBegun {
			return r, true
		}
	}
	return Release{}, false
}

// Begun returns the set without the releases that are NotBegun.
func (s Set) Begun() Set {
	s.Releases = slices.DeleteFunc(slices.Clone(s.Releases), func(r Release) bool { return r.NotBegun })
	return s
}

// The words of Release.State.
const (
	ReleaseInProgress  = "in progress"
	ReleaseRollingBack = "rolling back"
	ReleaseGood        = "good"
	ReleaseNotKnown    = "not known" // all units have their new versions, but nothing shows that they work
	ReleaseFailed      = "failed"    // a unit has failed, but going back would not have helped it, or some units are Kept
	ReleaseRolledBack  = "rolled back"
	ReleaseSuperseded  = "superseded"
)

// Release is one change of a set.
type Release struct {
	ID        string            `json:"id"`
	Number    uint64            `json:"number"`
	State     string            `json:"state"`
	Who       string            `json:"who,omitempty"`
	Why       string            `json:"why,omitempty"`
	Submitted time.Time         `json:"submitted,omitzero"`
	Ended     time.Time         `json:"ended,omitzero"`
	Digest    string            `json:"digest"`           // equal for releases with the same units, texts and secrets
	Images    map[string]string `json:"images,omitempty"` // as in its request
	BackTo    uint64            `json:"backTo,omitempty"`
	Added     int               `json:"added"` // how many units
	Changed   int               `json:"changed"`
	Removed   int               `json:"removed"`
	Failure   *ReleaseFailure   `json:"failure,omitempty"`
	JobsRun   []string          `json:"jobsRun,omitempty"` // done or still at work when the release failed; at most 20
	// Unknown says why its state is [ReleaseNotKnown].
	Unknown *ReleaseFailure `json:"unknown,omitempty"`
	// Repaired says that files which match the set were applied after the failure.
	Repaired bool `json:"repaired,omitempty"`
	// DeadMachines have copies that the release did not wait for; at most 20.
	DeadMachines []string `json:"deadMachines,omitempty"`
	ComposeFile  string   `json:"composeFile,omitempty"` // as in its request
	// StoppedFirst are the units whose old versions had stopped before any job or new version ran; at most 20.
	StoppedFirst []unit.Name `json:"stoppedFirst,omitempty"`
	// Kept are the units that did not go back with the others, for the sake of their data; at most 20.
	Kept       []unit.Name `json:"kept,omitempty"`
	Downgrades []Downgrade `json:"downgrades,omitempty"` // at most 20
	// DataBackTo is the good release whose data a rollback can restore after this one's failure; 0: none.
	DataBackTo uint64 `json:"dataBackTo,omitempty"`
	// NotBegun says that it has changed no unit. If it is in progress, it waits for its turn. If it is
	// superseded, it was canceled. If it has failed, its plan was refused when its turn came.
	NotBegun bool `json:"notBegun,omitempty"`
	// Origin is as in its request.
	Origin *SetOrigin `json:"origin,omitempty"`
}

// SetOrigin is the place that a set's files came from. Outside a git repository it has only a Directory.
// The zero value says that the place is not known.
type SetOrigin struct {
	// Remote is the host and path of the repository's remote, such as git.example/acme/shop, or
	// only a path, which begins with a slash. It has no credentials.
	Remote string `json:"remote,omitempty"`
	Path   string `json:"path,omitempty"`   // of the directory, within the repository; "." for its top
	Commit string `json:"commit,omitempty"` // that was checked out
	Root   string `json:"root,omitempty"`   // the first commit of its history; a shallow clone has none
	// Directory is the last two elements of the directory's absolute path, such as shop/deploy.
	Directory string `json:"directory,omitempty"`
}

// SetOriginSizeMax is how many bytes the fields of a SetOrigin may have together.
const SetOriginSizeMax = 2 << 10

// Size is the number of bytes in the fields.
func (o SetOrigin) Size() int {
	return len(o.Remote) + len(o.Path) + len(o.Commit) + len(o.Root) + len(o.Directory)
}

// Downgrade is a unit that a failed release has taken back, to data that newer code may have rewritten.
type Downgrade struct {
	Unit   unit.Name `json:"unit"`
	Down   bool      `json:"down,omitempty"` // its previous version did not run when the release ended
	Repair string    `json:"repair"`         // advice with the commands that help if it can't read the data
}

// UnderWay reports whether the release has yet to end.
func (r Release) UnderWay() bool {
	return r.State == ReleaseInProgress || r.State == ReleaseRollingBack
}

// IsComplete reports whether the release has ended without a failure, so that a rollback can return to it.
func (r Release) IsComplete() bool { return r.State == ReleaseGood || r.State == ReleaseNotKnown }

// Waits reports whether the release waits for its turn.
func (r Release) Waits() bool { return r.NotBegun && r.UnderWay() }

// ReleaseFailure is the first failure of a release.
type ReleaseFailure struct {
	Unit        unit.Name          `json:"unit,omitempty"`
	Machine     apitypes.MachineID `json:"machine,omitempty"`
	Hostname    string             `json:"hostname,omitempty"`
	Cause       string             `json:"cause"`
	Unplaceable bool               `json:"unplaceable,omitempty"` // no machine took the unit
	Update      bool               `json:"update,omitempty"`      // the unit was launched before, and its new version failed
	At          time.Time          `json:"at,omitzero"`
}

// UnitRelease says which release has given a unit its state.
type UnitRelease struct {
	ID         string `json:"id"`
	Generation uint64 `json:"generation"` // of the unit, after that change
	// Syncing says that it is a job that has finished, and that its work is not durable yet.
	Syncing bool `json:"syncing,omitempty"`
}

// ReleaseRequest is all that a set is to have. Its other units are removed.
type ReleaseRequest struct {
	Units []ReleaseUnit `json:"units,omitempty"`
	// Files are the texts and bundled files that the registry doesn't have yet.
	Files map[unit.Hash][]byte `json:"files,omitempty"`
	// BackTo is the number of a good release whose units are restored, in place of Units.
	BackTo       uint64 `json:"backTo,omitempty"`
	Why          string `json:"why,omitempty"`
	AllowUnknown bool   `json:"allowUnknown,omitempty"` // as in Apply
	// Images records which images have replaced those in the user's files, by unit.
	Images     map[string]string `json:"images,omitempty"`
	JobTimeout time.Duration     `json:"jobTimeoutNanoseconds,omitempty"` // 0: the default
	// Basis is the state from which the request was planned: see [Basis]. In any other state
	// the request is refused. To only join a release under way, it is that release's ID. Empty: no condition.
	Basis         string   `json:"basis,omitempty"`
	AssumeSecrets []string `json:"assumeSecrets,omitempty"` // as in Apply
	// ComposeFile records the name of the compose file that the units came from, without its directory.
	ComposeFile string `json:"composeFile,omitempty"`
	// LeftOut are the DNS names of the units that a set applied with --as omits from its directory or
	// project. For the set's units they lead nowhere.
	LeftOut []string `json:"leftOut,omitempty"`
	// NeedsSnapshot refuses the release if a snapshot of the set's volumes fails. Otherwise that is a note.
	NeedsSnapshot     bool `json:"needsSnapshot,omitempty"`
	AllowStatusChange bool `json:"allowStatusChange,omitempty"` // as in Apply
	// Interrupt supersedes a release under way, even during a job, and cancels those that wait. Without
	// it the release waits for its turn; only one with BackTo begins at once, and lets running jobs finish.
	Interrupt bool `json:"interrupt,omitempty"`
	// DroppedGuards are those of a compose file's labels. They are losses if their routes become public.
	DroppedGuards []DroppedGuard `json:"droppedGuards,omitempty"`
	// Shown is the plan that the user has seen. Nil: the plan at the time of the request counts.
	Shown *ShownPlan `json:"shown,omitempty"`
	// Origin records where the files came from, for clients to compare. Nil leaves the set's origin as it is.
	Origin *SetOrigin `json:"origin,omitempty"`
}

// ShownPlan limits what a release may remove or unprotect when it is planned again at its turn.
type ShownPlan struct {
	Removes []unit.Name   `json:"removes,omitempty"`
	Data    []DataEffect  `json:"data,omitempty"`
	Routes  []RouteEffect `json:"routes,omitempty"`
	// KeepsOthers says that the plan is for a part of the set. The units with Keep, and those that
	// the set has got since, stay as they are when the release begins.
	KeepsOthers bool `json:"keepsOthers,omitempty"`
}

// ReleaseUnit is one unit of a release.
type ReleaseUnit struct {
	Name    unit.Name `json:"name"`
	File    unit.Hash `json:"file"`
	Start   bool      `json:"start,omitempty"`   // it is to be launched; otherwise it keeps its target
	Again   bool      `json:"again,omitempty"`   // it is launched, but has failed or was stopped by others
	Follows bool      `json:"follows,omitempty"` // it takes its template's text, and does not join the set
	// Keep leaves it the secrets and images that it has, if its text stays.
	Keep bool `json:"keep,omitempty"`
	// Secrets are the revisions of its secrets. Without Keep, a request gets the current ones.
	Secrets map[string]uint64 `json:"secrets,omitempty"`
	Images  map[string]string `json:"images,omitempty"` // the digests that are known, by name; not read in a request
}

// ReleaseUnits are the units of a release, by name.
type ReleaseUnits struct {
	Units []ReleaseUnit `json:"units"`
	// Replanned is only for a release that has waited, and then begun: the result of its second plan.
	Replanned *Released `json:"replanned,omitempty"`
}

// Released is the answer to a ReleaseRequest.
type Released struct {
	Release  Release     `json:"release"`
	Changes  []unit.Name `json:"changes"`            // the units that it adds, changes or starts
	Removes  []unit.Name `json:"removes,omitempty"`  // the units that it removes
	Notes    []string    `json:"notes,omitempty"`    // as in Applied
	Tightens bool        `json:"tightens,omitempty"` // as in Applied
}

// StoredFiles are files by their hashes. They are deleted after a while if nothing names them.
type StoredFiles struct {
	Files map[unit.Hash][]byte `json:"files"`
}

// DestroyedSet is the answer to the destruction of a set.
type DestroyedSet struct {
	Units   []Unit   `json:"units"`             // each with the generation that a client waits for
	Volumes []string `json:"volumes,omitempty"` // that its units used, and that stay; also directories of machines
	Secrets []string `json:"secrets,omitempty"` // that its units used or that it owns, and that stay
	// VolumesInUse and SecretsInUse say what else uses some of those, so that they can't be deleted.
	VolumesInUse map[string]string `json:"volumesInUse,omitempty"`
	SecretsInUse map[string]string `json:"secretsInUse,omitempty"`

	Unprotects *Unprotection `json:"unprotects,omitempty"` // only in a dry run; as in DryRun
}

// Basis identifies the state of a set: its latest release, and the generations of its units and of
// the other existing units that a request names.
func Basis(latest string, generations map[unit.Name]uint64) string {
	sum := sha256.New()
	fmt.Fprintln(sum, latest)
	for _, name := range slices.Sorted(maps.Keys(generations)) {
		fmt.Fprintln(sum, name, generations[name])
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// Split takes the files out of a request that would be too large, and returns them in parts.
func (r *ReleaseRequest) Split() (parts []StoredFiles) {
	total := len(r.Why) * 6
	for _, u := range r.Units {
		total += Change{Name: u.Name}.bytes()
	}
	for _, content := range r.Files {
		total += fileBytes(content)
	}
	if total <= BodyMax {
		return nil
	}
	size := partBytes
	for _, hash := range slices.Sorted(maps.Keys(r.Files)) {
		if size >= partBytes {
			parts, size = append(parts, StoredFiles{Files: map[unit.Hash][]byte{}}), 0
		}
		parts[len(parts)-1].Files[hash] = r.Files[hash]
		size += fileBytes(r.Files[hash])
	}
	r.Files = nil
	return parts
}
