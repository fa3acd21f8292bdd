package calls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// The calls for the units, volumes and images of one machine, and for its membership.
var (
	LocalExportVolumeCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/local/volumes/{volume}/export",
		Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine, Media: "application/x-tar",
		Audit: "volume export started", Summary: "A volume of this machine as a tar archive"}
	LocalCheckVolumeImportCall = rpc.Call[api.VolumeImport, api.None]{
		Method: "POST", Path: "/local/volumes/{volume}/import/check",
		Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine,
		Summary: "Check an import into a volume of this machine"}
	LocalImportVolumeCall = rpc.Call[api.VolumeImport, api.None]{Method: "POST", Path: "/local/volumes/{volume}/import",
		Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine, Upgrade: api.ExecProtocol,
		Audit: "volume import started", Summary: "Fill a volume of this machine from a tar archive, which is sent as the session's input"}

	LocalStatusCall = rpc.Call[api.None, api.None]{Method: "GET", Path: "/local/status/{unit}",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "Output of systemctl status on this machine"}
	LocalTextCall = rpc.Call[api.None, api.None]{Method: "GET", Path: "/local/text/{unit}",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "A unit's file as installed on this machine"}
	LocalNewestCall = rpc.Call[api.VerifyFile, api.ImageAnswer]{Method: "POST", Path: "/local/newest-image",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "The newest images for a unit, as this machine finds them"}
	LocalVerifyCall = rpc.Call[api.VerifyRequest, api.None]{Method: "POST", Path: "/local/verify",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "Verify unit files with this machine's systemd"}
	LocalLookCall = rpc.Call[api.Order, api.None]{Method: "POST", Path: "/local/look/{unit}",
		Allow: api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "Read a unit's properties or dependencies on this machine"}
	LocalOrderCall = rpc.Call[api.Order, api.None]{Method: "POST", Path: "/local/order/{unit}",
		Allow: api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "Run a systemctl command on this machine"}
	LocalExecOnCall = rpc.Call[api.Exec, api.None]{Method: "POST", Path: "/local/exec",
		Allow: api.ForControl, Scope: api.EachMachine, Upgrade: api.ExecProtocol,
		Summary: "Run a program on this machine; the connection is upgraded to " + api.ExecProtocol}
	LocalExecCall = rpc.Call[api.Exec, api.None]{Method: "POST", Path: "/local/exec/{unit}",
		Allow: api.ForControl, Scope: api.EachMachine, Upgrade: api.ExecProtocol,
		Summary: "Run a program in a unit of this machine; the connection is upgraded to " + api.ExecProtocol}
	LocalExecConfinedCall = rpc.Call[api.Exec, api.None]{Method: "POST", Path: "/local/exec-confined/{unit}",
		Allow: api.ForControl, Scope: api.EachMachine, Upgrade: api.ExecProtocol,
		Summary: "Run a program in a unit's container, if that has a user namespace; the connection is upgraded to " + api.ExecProtocol}
	LocalJournalCall = rpc.Call[api.None, api.None]{Method: "GET", Path: "/local/journal/{unit}", Query: "lines output since follow",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine, Media: api.MediaText,
		Summary: "A unit's journal on this machine"}
	LocalEntriesCall = rpc.Call[api.JournalRequest, map[string]any]{Method: "POST", Path: "/local/journal",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine, Media: api.MediaLines,
		Summary: "Entries of this machine's journal"}
	LocalUsageCall = rpc.Call[api.None, api.Usage]{Method: "GET", Path: "/local/usage", Query: "units",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "CPU, memory and restarts on this machine"}
	UnitSecretsCall = rpc.Call[api.UnitSecretsRequest, api.UnitSecrets]{Method: "POST", Path: "/unit-secrets",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "For machines: the secrets of their units"}
	LocalRemoveVolumeCall = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/local/volumes/{volume}",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "Remove this machine's volume", Audit: "volume removed here"}
	LocalOfferVolumeCall = rpc.Call[api.VolumeOffer, api.None]{Method: "POST", Path: "/local/volumes/{volume}/offer",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "Let another machine read a volume", Audit: "volume offered to a machine"}
	LocalSurveyVolumeCall = rpc.Call[api.None, api.VolumeSurvey]{Method: "POST", Path: "/local/volumes/{volume}/survey",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "Requirements for a copy of this machine's volume"}
	LocalVolumeSpaceCall = rpc.Call[api.VolumeRoomRequest, api.VolumeRoom]{
		Method: "POST", Path: "/local/volumes/{volume}/room",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "This machine's capacity for a copy of a volume"}
	LocalHaveVolumeCall = rpc.Call[api.VolumeHave, api.None]{Method: "POST", Path: "/local/volumes/{volume}/have",
		Allow: api.ForMachines, Scope: api.EachMachine,
		Summary: "For machines: resume the copy of an offered volume"}
	LocalReadVolumeCall = rpc.Call[api.VolumeRead, api.None]{Method: "POST", Path: "/local/volumes/{volume}/read",
		Allow: api.ForMachines, Scope: api.EachMachine, Media: "application/x-tar",
		Summary: "For machines: a volume that was offered"}
	LocalTakeVolumeCall = rpc.Call[api.VolumeTake, api.VolumeProgress]{
		Method: "POST", Path: "/local/volumes/{volume}/take",
		Allow: api.ForOperators | api.ForControl, Scope: api.EachMachine,
		Summary: "Copy a volume from another machine, and report the progress", Audit: "volume taken from a machine"}
	JoinCall = rpc.Call[api.JoinRequest, api.Joined]{Method: "POST", Path: "/join",
		Allow: api.ForStrangers, Scope: api.ControlOnly,
		Summary: "For machines: join with a token"}
	ControlCredentialsCall = rpc.Call[api.ControlRequest, api.ControlCredentials]{
		Method: "POST", Path: "/control-credentials",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "For machines that become control machines: their keys"}

	LocalVolumeLagCall = rpc.Call[api.None, api.VolumeLag]{Method: "GET", Path: "/local/datasets/{dataset}/lag",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine,
		Summary: "How far the standby copies of a dataset that this machine holds are behind"}

	LocalSnapshotsCall = rpc.Call[api.None, api.DatasetSnapshots]{
		Method: "GET", Path: "/local/datasets/{dataset}/snapshots",
		Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine,
		Summary: "This machine's snapshots of a dataset"}
	LocalTakeSnapshotCall = rpc.Call[api.SnapshotRequest, history.Snapshot]{
		Method: "POST", Path: "/local/datasets/{dataset}/snapshots",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Take a snapshot of a dataset that this machine holds"}
	LocalDeleteSnapshotCall = rpc.Call[history.Snapshot, history.Snapshot]{
		Method: "POST", Path: "/local/datasets/{dataset}/snapshots/delete",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Delete one of this machine's snapshots of a dataset"}
	LocalRestoreCall = rpc.Call[api.VolumeRestore, api.VolumeRestored]{
		Method: "POST", Path: "/local/datasets/{dataset}/restore",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Restore volumes of a dataset that this machine holds"}

	ImageSourcesCall = rpc.Call[api.ImageName, api.ImageSources]{Method: "POST", Path: "/images/sources",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "The machines from which the caller can get an image that it needs"}
	ImageNeedCall = rpc.Call[api.ImageNeed, api.None]{Method: "POST", Path: "/images/need",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Check that the caller may give an image to another machine"}
	LocalImageOfferCall = rpc.Call[api.ImageName, api.ImageOffer]{Method: "POST", Path: "/local/images/offer",
		Allow: api.ForMachines, Scope: api.EachMachine,
		Summary: "Whether this machine has an image, or is getting it"}
	LocalImageParcelCall = rpc.Call[api.ImageLayers, api.None]{Method: "POST", Path: "/local/images/parcel",
		Allow: api.ForMachines, Scope: api.EachMachine, Media: api.MediaBinary,
		Summary: "An image of this machine, with some of its layers"}
	LocalLackingLayersCall = rpc.Call[api.ImageLayers, api.ImageLayers]{Method: "POST", Path: "/local/images/lacking",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Those of some layers that this machine lacks"}

	LocalTryTrustCall = rpc.Call[api.TrustRules, api.TrustFindings]{Method: "POST", Path: "/local/image-trust",
		Allow: api.ForAdmins | api.ForControl, Scope: api.EachMachine,
		Summary: "The running units of this machine whose images these rules would refuse"}

	LocalCheckBackupCall = rpc.Call[api.BackupCheck, api.BackupChecked]{
		Method: "POST", Path: "/local/datasets/{dataset}/check-backup",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Check the latest backup of a volume that this machine holds"}
	LocalBackUpCall = rpc.Call[api.BackupRequest, api.VolumeBackups]{
		Method: "POST", Path: "/local/datasets/{dataset}/backup",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Back up a dataset that this machine holds"}
	LocalRestoreBackupCall = rpc.Call[api.BackupRestore, api.VolumeBackup]{
		Method: "POST", Path: "/local/datasets/{dataset}/restore-backup",
		Allow: api.ForControl, Scope: api.EachMachine,
		Summary: "Fill a volume that this machine holds from a backup"}
)
