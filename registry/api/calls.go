package api

import (
	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// The server, and the cluster as a whole.
var (
	VersionCall = Call[None, Version]{Method: "GET", Path: "/version", Allow: ForViewers | ForMachines | ForDeployers, Scope: EachMachine,
		Summary: "Version and identity of this clusterd"}
	OpenAPICall = Call[None, None]{Method: "GET", Path: "/openapi.json", Allow: ForViewers | ForMachines | ForDeployers, Scope: EachMachine, Media: MediaJSON,
		Summary: "This OpenAPI description"}
	MetricsCall = Call[None, None]{Method: "GET", Path: "/metrics", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "Metrics for Prometheus"}
	SnapshotCall = Call[None, None]{Method: "GET", Path: "/snapshot", Allow: ForViewers, Media: MediaBinary, Summary: "The cluster's state as a file"}
	BackupCall   = Call[None, None]{Method: "GET", Path: "/backup", Allow: ForAdmins, Media: MediaBinary,
		Summary: "Everything needed to restore the cluster", Audit: "backup sent"}
	SimulateCall = Call[Scenario, Prospect]{Method: "POST", Path: "/simulate", Allow: ForViewers | ForDeployers, Summary: "Which units would move"}
)

// Units.
var (
	UnitsCall   = Call[None, Units]{Method: "GET", Path: "/units", Query: "name... set", Allow: ForViewers | ForDeployers, Summary: "Units, by name"}
	UnitCall    = Call[None, Unit]{Method: "GET", Path: "/units/{unit}", Allow: ForViewers | ForDeployers, Summary: "One unit"}
	HistoryCall = Call[None, History]{Method: "GET", Path: "/units/{unit}/history", Allow: ForViewers | ForDeployers, Summary: "A unit's versions"}
	StatusCall  = Call[None, None]{Method: "GET", Path: "/units/{unit}/status", Query: "machine", Allow: ForViewers | ForDeployers, Media: MediaText,
		Summary: "Output of systemctl status for a unit"}
	UnitTextCall = Call[None, None]{Method: "GET", Path: "/units/{unit}/text", Query: "machine", Allow: ForViewers, Media: MediaText,
		Summary: "A unit's file as installed on a machine"}
	MoveCall = Call[MoveRequest, Unit]{Method: "POST", Path: "/units/{unit}/move", Allow: ForOperators,
		Summary: "Move a unit to a machine, once", Audit: apitypes.ChangeMove}
	FileCall  = Call[None, None]{Method: "GET", Path: "/files/{hash}", Allow: ForViewers | ForDeployers, Media: MediaText, Summary: "A unit file, byte for byte"}
	WatchCall = Call[WatchRequest, Unit]{Method: "POST", Path: "/watch", Allow: ForViewers | ForDeployers, Media: MediaLines,
		Summary: "Stream of units, sent again on each change, with empty lines between"}
	ExplainCall = Call[ExplainRequest, Explanation]{Method: "POST", Path: "/explain", Allow: ForViewers | ForDeployers, Summary: "Why a unit does or doesn't fit each machine"}
	UpdatesCall = Call[None, Updates]{Method: "GET", Path: "/updates", Query: "name...", Allow: ForViewers, Summary: "Available image updates"}
)

// Changes of units, and their checks.
var (
	ApplyCall = Call[Apply, Applied]{Method: "POST", Path: "/apply", Allow: ForOperators | ForDeployers,
		Summary: "Change units: submit, load, start, stop, destroy", Audit: "unit changed"}
	ApplySinceCall = Call[Apply, Applied]{Method: "POST", Path: "/apply/{since}", Allow: ForOperators | ForDeployers,
		Summary: "Change units, unless one of them has changed after that revision of the cluster store", Audit: "unit changed"}
	DryRunApplyCall = Call[Apply, DryRun]{Method: "POST", Path: "/dry-run/apply", Allow: ForViewers | ForDeployers,
		Summary: "Make all checks of POST /apply, and change nothing"}
	DryRunApplySinceCall = Call[Apply, DryRun]{Method: "POST", Path: "/dry-run/apply/{since}", Allow: ForViewers | ForDeployers,
		Summary: "Make all checks of POST /apply/{since}, and change nothing"}
	VerifyCall = Call[VerifyRequest, None]{Method: "POST", Path: "/verify", Allow: ForViewers | ForDeployers, Media: MediaText,
		Summary: "Verify unit files with a machine's systemd"}
)

// Programs and systemctl's verbs.
var (
	LookCall = Call[Order, None]{Method: "POST", Path: "/units/{unit}/look", Query: "machine", Allow: ForViewers, Media: MediaText,
		Summary: "Read a unit's properties or dependencies with systemctl"}
	OrderCall = Call[Order, None]{Method: "POST", Path: "/units/{unit}/order", Query: "machine", Allow: ForOperators, Media: MediaText,
		Summary: "Run a systemctl command on a unit", Audit: "order given to a unit"}
	ExecCall = Call[Exec, None]{Method: "POST", Path: "/units/{unit}/exec", Query: "machine", Allow: ForOperators | ForDeployers, Upgrade: ExecProtocol,
		Summary: "Run a program in a unit; the connection is upgraded to " + ExecProtocol, Audit: "program run"}
	ExecOnCall = Call[Exec, None]{Method: "POST", Path: "/machines/{machine}/exec", Allow: ForOperators, Upgrade: ExecProtocol,
		Summary: "Run a program on a machine; the connection is upgraded to " + ExecProtocol, Audit: "program run"}
)

// Journals.
var (
	JournalCall = Call[None, None]{Method: "GET", Path: "/units/{unit}/journal", Query: "machine lines output since follow", Allow: ForViewers | ForDeployers, Media: MediaText,
		Summary: "A unit's journal"}
	ReadJournalCall = Call[JournalRequest, map[string]any]{Method: "POST", Path: "/journal", Allow: ForViewers | ForDeployers, Media: MediaLines,
		Summary: "Entries of all machines' journals, sorted by time"}
)

// Names. Only the socket for names answers NamesAtCall, without asking who calls.
var (
	NamesCall = Call[NamesRequest, NamedUnits]{Method: "POST", Path: "/names", Allow: ForViewers | ForMachines, Media: MediaLines,
		Summary: "The addresses of units' names"}
	NamesAtCall = Call[None, NamedUnits]{Method: "GET", Path: "/names/{address}", Media: MediaLines}
)

// Machines.
var (
	MachinesCall      = Call[None, Machines]{Method: "GET", Path: "/machines", Query: "count", Allow: ForViewers, Summary: "Machines"}
	RemoveMachineCall = Call[None, Removal]{Method: "DELETE", Path: "/machines/{machine}", Query: "force", Allow: ForAdmins,
		Summary: "Remove a machine permanently", Audit: "machine removed"}
	SetMachineCall = Call[SettingsChange, None]{Method: "PUT", Path: "/machines/{machine}/settings", Allow: ForOperators,
		Summary: "Cordon or drain a machine, or change its metadata", Audit: "machine settings changed"}
	MachineUnitsCall = Call[None, Units]{Method: "GET", Path: "/machines/{machine}/units", Allow: ForViewers, Summary: "The units of a machine"}
	ConfirmDeadCall  = Call[None, None]{Method: "POST", Path: "/machines/{machine}/confirm-dead", Allow: ForOperators,
		Summary: "Move the units of a missing machine at once", Audit: "machine confirmed dead"}
	PromoteCall = Call[None, None]{Method: "POST", Path: "/machines/{machine}/promote", Allow: ForAdmins,
		Summary: "Promote a machine to control machine", Audit: "machine promoted"}
	DemoteCall = Call[None, None]{Method: "POST", Path: "/machines/{machine}/demote", Allow: ForAdmins,
		Summary: "Replace a control machine with another machine", Audit: "machine demoted"}
	RebootCall = Call[RebootRequest, None]{Method: "POST", Path: "/reboots", Allow: ForOperators,
		Summary: "Reboot machines one after the other", Audit: "machine's reboot asked for"}
	CancelRebootsCall = Call[None, None]{Method: "DELETE", Path: "/reboots", Allow: ForOperators,
		Summary: "Cancel the reboots that haven't begun", Audit: "machines' reboots cancelled"}
	DryRunRebootCall = Call[RebootRequest, None]{Method: "POST", Path: "/dry-run/reboots", Allow: ForViewers,
		Summary: "Make all checks of POST /reboots, and change nothing"}
	UsageCall = Call[None, []Usage]{Method: "GET", Path: "/usage", Query: "units machine...", Allow: ForViewers | ForDeployers,
		Summary: "CPU, memory and restarts, by machine and unit"}
)

// Secrets.
var (
	SecretsCall   = Call[None, Secrets]{Method: "GET", Path: "/secrets", Allow: ForOperators | ForDeployers, Summary: "Secrets, without their texts"}
	SetSecretCall = Call[SecretText, SecretSet]{Method: "PUT", Path: "/secrets/{secret}", Allow: ForOperators | ForDeployers,
		Summary: "Set a secret", Audit: "secret set"}
	SetSecretsCall = Call[SecretValues, SecretsSet]{Method: "POST", Path: "/secret-values", Allow: ForOperators | ForDeployers,
		Summary: "Set several secrets in one step, or secrets of an application", Audit: "secret set"}
	StoreSecretsCall = Call[SecretValues, SecretsSet]{Method: "POST", Path: "/stored-secret-values", Allow: ForOperators | ForDeployers,
		Summary: "Set secrets, and leave it to the next release to give them to units", Audit: "secret set"}
	DryRunStoreSecretsCall = Call[SecretValues, SecretsSet]{Method: "POST", Path: "/dry-run/stored-secret-values", Allow: ForOperators | ForDeployers,
		Summary: "Answer as POST /stored-secret-values would, and change nothing"}
	RemoveSecretCall = Call[None, None]{Method: "DELETE", Path: "/secrets/{secret}", Allow: ForOperators | ForDeployers,
		Summary: "Remove a secret", Audit: "secret removed"}
)

// Volumes.
var (
	DataProblemsCall = Call[None, DataProblems]{Method: "GET", Path: "/data-problems", Query: "unit", Allow: ForViewers | ForDeployers,
		Summary: "Lost data, directories that stayed behind, and duplicate volumes"}
	AcknowledgeDataCall = Call[DataAcknowledgement, DataProblems]{Method: "POST", Path: "/data-problems/acknowledge", Allow: ForOperators,
		Summary: "Acknowledge data problems", Audit: "data problem acknowledged"}
	VolumesCall      = Call[None, Volumes]{Method: "GET", Path: "/volumes", Allow: ForViewers | ForDeployers, Summary: "Named volumes"}
	RemoveVolumeCall = Call[None, None]{Method: "DELETE", Path: "/volumes/{volume}",
		Query: "machine with... allow-no-backup", Allow: ForOperators | ForDeployers, Audit: "volume removed",
		Summary: "Remove a volume, after a last backup if it has backups"}
	MoveVolumeCall = Call[VolumeMove, VolumeProgress]{Method: "POST", Path: "/volumes/{volume}/move", Allow: ForOperators,
		Summary: "Copy a volume to another machine, and report the progress", Audit: "operation on volumes begun"}
	PlanVolumeMoveCall = Call[VolumePlanRequest, VolumePlan]{Method: "POST", Path: "/volumes/{volume}/plan", Allow: ForOperators,
		Summary: "Check a move, and list which units must stop"}
)

// Tokens and certificates.
var (
	CreateTokenCall = Call[TokenRequest, TokenReply]{Method: "POST", Path: "/tokens", Allow: ForAdmins,
		Summary: "Make a token that lets a machine join", Audit: "join token made"}
	RenewCall = Call[RenewRequest, Renewed]{Method: "POST", Path: "/renew", Allow: ForAdmins | ForMachines, Scope: ControlOnly,
		Summary: "Renew the caller's certificate"}
	OperatorsCall    = Call[None, Operators]{Method: "GET", Path: "/operators", Allow: ForViewers, Summary: "People and their certificates"}
	NoteOperatorCall = Call[OperatorMade, None]{Method: "POST", Path: "/operators", Allow: ForAdmins,
		Summary: "Record a certificate that was issued", Audit: "operator's certificate made"}
	RevokeOperatorCall = Call[None, Revocation]{Method: "DELETE", Path: "/operators/{operator}", Allow: ForAdmins,
		Summary: "Revoke an operator's certificates", Audit: "operator revoked"}
)
