package feature

import (
	"slices"

	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// The table of features. A defined row without a name is used only through its AskedBy.
var (
	_ = describe(Row{"Fencing=lease", 2, Host, nil,
		"its units and timers keep running when it is cut off"})
	Updates = Define(Row{"rolling updates", 2, Leader, nil,
		"all copies of a unit change at once, without a rollback"})
	Reboots = Define(Row{"reboots", 2, Leader | Host, nil, refused})
	Choices = Define(Row{"promotion and demotion", 2, Leader | Host, nil,
		"after a demotion, it keeps the cluster's keys until its upgrade"})
	VolumeReports = Define(Row{"reports of volumes", 2, Host, nil,
		"the cluster does not know which volumes it has"})

	Signatures = Define(Row{"signatures", 3, Leader | Host, nil,
		"it checks no image, so it gets no new unit that needs a signature"})
	Confinement = Define(Row{"confinement", 3, Leader | Host, nil,
		"it gets no new unit of a deployer, and refuses a deployer's certificate"})
	Limits        = Define(Row{"limits of sets", 3, Leader, nil, "it ignores them while it leads"})
	Notifications = Define(Row{"notifications", 3, Leader, nil, "it sends no messages or pings while it leads"})
	_             = describe(Row{"recorded keys", 3, Everyone, nil,
		"its certificate from before a rejoin can still be renewed, and it renews no expired certificate"})
	Releases = Define(Row{"releases", 3, Leader, nil,
		"apply changes all units at once, a release in progress pauses, and a failing secret stays current"})
	Addresses = Define(Row{"Address=", 3, Control | Host, asksAddress, notPlaced})
	Routes    = Define(Row{"the ingress and UpdateOrder=", 3, Control | Host, asksIngress, notPlaced})
	Overlays  = Define(Row{"overlay networks", 3, Control, isOverlay, "no member of such a network is placed on it"})
	AppliedAs = Define(Row{"apply --as", 3, Host, isRenamed, notPlaced})
	SubPaths  = Define(Row{"subpaths of volumes", 3, Host, mountsSubPath, notPlaced})
	Probes    = Define(Row{"reports of paths and devices", 3, Leader | Host, nil,
		"a unit with HostPath= may wait for it, and it is the last choice for a device"})
	_ = describe(Row{"replicated volumes", 3, Leader | Host, nil,
		"it gets no such unit or copy, and none starts or fails over while it leads"})
	Pushes = Define(Row{"pushed images", 3, Control, nil, refused})
	Images = Define(Row{"shared images", 3, Host, nil, "it pulls all images from their registries, and none ahead"})
	_      = describe(Row{"the state of timers", 3, Leader | Host, nil, "a timer that moves can lose or repeat a run"})

	DataChecks = Define(Row{"checks of restored data", 4, Leader | Host, nil,
		"a holder serves a reverted disk, and starts a new volume empty although its name has backups"})
	_ = describe(Row{"the age of copies", 4, Leader | Standby, nil,
		"it forgets the age of a copy at a restart, so a failover can lose more than MaxLoss="})
	StandbyLease = Define(Row{"the lease from standbys", 4, Control | Host | Standby, nil,
		"replicated units depend on the registry alone, and fail over after 20 s"})
	Groups = Define(Row{"groups of volumes", 4, Control | Host | Standby, nil,
		"each .volume file and container is replicated by itself, and the group fails over only by volume promote"})
	Barriers = Define(Row{"durable jobs", 4, Leader | Host, nil,
		"a release goes on before a job's work is on a standby, or although its snapshot has failed"})
	SetNames = Define(Row{"isolated names of sets", 4, Control | Host, nil,
		"a short name can lead to another set's unit or port"})
	IdentityPatterns = Define(Row{"patterns of signers", 4, Leader | Host, nil, notPlaced})
	Isolation        = Define(Row{"restrictions of sets", 4, Control, nil, refused})
	ReadDenied       = Define(Row{"the cluster's MachinesRead=no", 4, Control, nil,
		"it follows only its own configuration"})
	RouteOptions = Define(Row{"options of Route=", 4, Control | Host, asksRouteOptions,
		"it can't read a unit that has them, and labels that need them give no route"})
	Guards = Define(Row{"guards, redirect= and backend=", 4, Ingress, asksGuards,
		"its proxy answers 503 for such a route, and for the unit's public routes beside a guard"})
	Confirm = Define(Row{"confirm=replicated", 4, Control | Host | Standby | Ingress, asksConfirm,
		"it gets no such unit or copy, and its proxy answers 503 for such a route"})
	DataMax = Define(Row{"DataMax=", 4, Control | Host | Standby, asksDataMax,
		"it neither limits nor measures volumes, so it gets no new unit or copy with this limit"})
	BackupTimes = Define(Row{"several times in Backup=", 4, Control | Host, asksSeveralBackups, notPlaced})
	_           = describe(Row{"BackupKeep=", 4, Leader | Host, nil, "all backups are kept"})
	Providers   = Define(Row{"AddressLink= and AddressCommand=", 4, Control | Host, asksProvider, notPlaced})
	Workers     = Define(Row{"workers", 4, Everyone, nil, "it refuses their tokens and certificates"})
	Backups     = Define(Row{"scheduled backups of the cluster", 4, Leader, nil, "it makes none while it leads"})
	Mutes       = Define(Row{"muted receivers", 4, Leader, nil, refused})
	OneOffs     = Define(Row{"compose run", 4, Leader, nil, refused})

	Operations = Define(Row{"operations on volumes", 4, Leader, nil,
		"a move or restore does not wait for standbys, and can leave its units stopped if it fails"})
	_ = describe(Row{"ready standbys", 4, Standby, nil,
		"as a standby it pulls no images and keeps no snapshots, and its pool is not scrubbed"})
	Recovery = Define(Row{"copies of the registry and journals", 4, Everyone, nil,
		"it keeps none, and nor does it remember guards and slices of networks for a restore"})
	Paths   = Define(Row{"measured paths", 4, Everyone, nil, "status does not show its closed ports"})
	Compose = Define(Row{"compose's order, health and names", 4, Leader | Host, nil,
		"a service waits for no other after a move, lacks its further names, and gets no bound volume filled"})
	_ = describe(Row{"private sites", 4, Control, nil, "it signs no certificate beside ACME, and ignores --domains"})
	_ = describe(Row{"overlapping updates and stop order", 4, Leader, nil,
		"each instance settles in turn, and all units stop at once"})

	EndpointMode = Define(Row{"endpoint_mode: dnsrr", 5, Control | Host, nil,
		"the name of such a service resolves to one service address"})
	_ = describe(Row{"callers' addresses and readiness of pods", 5, Control | Host, nil,
		"a call by name within it has the machine's address, and a pod gets calls before its containers are ready"})
	_ = Define(Row{"DataFree=", 5, Control | Host | Standby, asksDataFree,
		"its pool keeps only 1 GiB free, so it gets no new unit or copy with this key"})
	ImageVolumes = Define(Row{"kept VOLUME paths", 5, Everyone, nil,
		"it empties an image's VOLUME at each restart, unless the unit mounts a volume there"})
	Sticky = Define(Row{"sticky=, preflight= and --local-ports", 5, Control | Host | Ingress, asksSticky,
		"it gets no such unit, and its proxy answers 503 for such a route and mixes the versions of an update"})

	DNS01 = Define(Row{"DNS-01 and wildcards without RouteCertificate=", 5, Control | Host | Ingress, asksWildcard,
		"it gets no such unit, and its proxy orders nothing by DNS-01 and answers 503 for such a route"})

	Turns = Define(Row{"releases that take turns", 5, Control, nil,
		"a later release supersedes the one under way, and can end its running job"})
	_ = describe(Row{"origins of sets", 5, Control, nil,
		"it records and reports none, so apply only warns before it replaces the set of another repository"})

	_ = describe(Row{"copies that outlast bursts, moves and hung disks", 5, Leader | Host | Standby, nil,
		"a burst or a move can leave a confirmed write on one machine, and a hung holder is not replaced"})
	_ = describe(Row{"rollbacks that spare data", 5, Leader | Host, nil,
		"a failed release downgrades a healthy database, no snapshot follows a stop, and a program has 90 s to listen"})
	_ = describe(Row{"lasting host names and files of containers", 5, Leader | Host, nil,
		"a restart or move can change a container's host name and discard its files, and crash loops don't slow down"})
	_ = describe(Row{"checks during a watch", 5, Leader | Host, nil,
		"a version settles without a new health check, and a release does not watch the services that it only adds"})
	Quorums = Define(Row{"Quorum=", 5, Control | Host, asksQuorum, notPlaced})
	_       = describe(Row{"backups of whole sets", 5, Control | Host, nil,
		"it backs up each volume at its own instant, and restores and keeps backups without regard to the set"})

	Purges = Define(Row{"purges and lifetimes of sets", 5, Control, nil,
		"they are refused, and while it leads, no purge goes on and no lifetime ends"})

	GivingUp = Define(Row{"rollback targets that give way", 5, Control, nil,
		"old releases keep their pushed images on a full disk, and pulled images don't expire"})

	Programs = Define(Row{"programs that travel with units", 5, Control | Host, hasPrograms, notPlaced})

	_ = describe(Row{"dry runs of moves, secrets and volumes", 5, Control, nil, refused})

	_ = describe(Row{"moves that stop first", 5, Leader, nil,
		"while it leads, a moved unit starts before its old copy has stopped"})

	Strict = Define(Row{"strict clusters", 5, Control, nil, refused})
	_      = describe(Row{"containers that allow= must name", 5, Ingress, nil,
		"in a strict cluster, its proxy still admits containers by any network that has their address"})

	StateVolumes = Define(Row{"StateDirectory= as a volume", 5, Control | Host | Standby, asksStateVolumes,
		"it gets no such unit or copy"})
	Carry = Define(Row{"moves with StateDirectory=", 5, Leader | Host, nil,
		"a unit that moves from or to it leaves that directory behind"})

	Executables = Define(Row{"placement by the program", 5, Leader | Host, nil,
		"a unit can go to a machine that lacks its program"})
	Backends = Define(Row{"encrypted and woken backends", 5, Control | Host | Ingress, nil,
		"the ingress calls plain services and published ports unencrypted, and wakes no socket-activated service"})

	_ = describe(Row{"consent to the end of a protection", 5, Control, nil,
		"through it, clusterctl asks no such question, and a rollback takes the present protections back"})

	SingleRevocations = Define(Row{"the revocation of one certificate", 5, Control | Everyone, nil, refused})
	_                 = describe(Row{"reports of its certificate's end", 5, Everyone, nil,
		"once its certificate has expired, status only calls it dead"})

	_            = describe(Row{"the retention of events", 5, Control, nil, "its events and audit log end with its journal"})
	Verification = Define(Row{"verified backups", 5, Leader | Host, nil,
		"it reads no backups to find damage, and none are read while it leads"})

	Acknowledgements = Define(Row{"acknowledged problems", 5, Leader, nil,
		"while it leads, it sends messages about them, and an acknowledgement outlasts its problem"})

	ConfirmAlways = Define(Row{"confirm=always and its options", 5, Control | Host | Standby | Ingress, asksConfirmation,
		"it gets no such unit or copy, and its proxy answers 503 for such a route"})

	TCPRoutes = Define(Row{"TCP routes", 5, Control | Host | Ingress, asksTCPRoutes,
		"it gets no such unit, and its proxy does not open their ports"})

	Rotation = Define(Row{"rotation of the keys", 5, Control | Host, nil, refused})
)

const (
	refused   = "a command that needs this of it is refused"
	notPlaced = "it gets no new unit that needs this"
)

func asksAddress(u Unit) bool        { return len(u.Options.Addresses()) > 0 }
func asksIngress(u Unit) bool        { return u.Options.NeedsIngress() && !asksAddress(u) }
func asksProvider(u Unit) bool       { return !u.Options.AddressProvider().IsZero() }
func asksRouteOptions(u Unit) bool   { return u.Options.Routing().HasOptions() }
func asksConfirm(u Unit) bool        { return u.Options.Routing().Confirms() }
func asksDataMax(u Unit) bool        { return u.Options.DataMax() > 0 }
func asksDataFree(u Unit) bool       { return u.Options.DataFree() > 0 }
func asksSeveralBackups(u Unit) bool { return len(u.Options.Backup().Calendars()) > 1 }
func asksQuorum(u Unit) bool         { return u.Options.Quorum() != "" }
func asksStateVolumes(u Unit) bool   { return len(u.File.OwnStateVolumes(u.Name)) > 0 }
func isOverlay(u Unit) bool          { return u.File.IsOverlay(u.Name) }
func isRenamed(u Unit) bool          { return u.File.AppliedAs() != "" }
func mountsSubPath(u Unit) bool      { return u.File.MountsSubPath() }

func hasPrograms(u Unit) bool { return len(bundle.Programs(u.File.Bytes())) > 0 }

func asksTCPRoutes(u Unit) bool { return len(u.Options.Routing().TCPPorts()) > 0 }

func asksWildcard(u Unit) bool {
	routing := u.Options.Routing()
	asks := func(r route.Rule) bool { return r.Host.IsWildcard() && !r.ClusterCertificate }
	return routing.Certificate == "" && slices.ContainsFunc(routing.Rules, asks)
}

func asksSticky(u Unit) bool {
	asks := func(r route.Rule) bool { return r.Sticky || r.Preflight != "" }
	return slices.ContainsFunc(u.Options.Routing().Rules, asks)
}

func asksConfirmation(u Unit) bool {
	asks := func(r route.Rule) bool { return r.Confirmation != route.Confirmation{} }
	return slices.ContainsFunc(u.Options.Routing().Rules, asks)
}

func asksGuards(u Unit) bool {
	return slices.ContainsFunc(u.Options.Routing().Rules, func(r route.Rule) bool {
		return !r.Guards.IsZero() || r.Redirect != "" || r.HTTPS
	})
}
