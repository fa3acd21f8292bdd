package api

import "github.com/clusterd/clusterd/registry/volume/history"

// The released calls between machines. New ones are declared in package registry/calls.
//
// Deprecated: Only clusterd itself makes these calls.
var (
	LocalExportVolumeCall = Call[None, None]{Method: "POST", Path: "/local/volumes/{volume}/export", Allow: ForAdmins | ForControl, Scope: EachMachine, Media: "application/x-tar",
		Audit: "volume export started", Summary: "A volume of this machine as a tar archive"}
	LocalCheckVolumeImportCall = Call[VolumeImport, None]{Method: "POST", Path: "/local/volumes/{volume}/import/check", Allow: ForAdmins | ForControl, Scope: EachMachine,
		Summary: "Check an import into a volume of this machine"}
	LocalImportVolumeCall = Call[VolumeImport, None]{Method: "POST", Path: "/local/volumes/{volume}/import", Allow: ForAdmins | ForControl, Scope: EachMachine, Upgrade: ExecProtocol,
		Audit: "volume import started", Summary: "Fill a volume of this machine from a tar archive, which is sent as the session's input"}

	LocalStatusCall = Call[None, None]{Method: "GET", Path: "/local/status/{unit}", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "Output of systemctl status on this machine"}
	LocalTextCall = Call[None, None]{Method: "GET", Path: "/local/text/{unit}", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "A unit's file as installed on this machine"}
	LocalNewestCall = Call[VerifyFile, ImageAnswer]{Method: "POST", Path: "/local/newest-image", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "The newest images for a unit, as this machine finds them"}
	LocalVerifyCall = Call[VerifyRequest, None]{Method: "POST", Path: "/local/verify", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "Verify unit files with this machine's systemd"}
	LocalLookCall = Call[Order, None]{Method: "POST", Path: "/local/look/{unit}", Allow: ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "Read a unit's properties or dependencies on this machine"}
	LocalOrderCall = Call[Order, None]{Method: "POST", Path: "/local/order/{unit}", Allow: ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "Run a systemctl command on this machine"}
	LocalExecOnCall = Call[Exec, None]{Method: "POST", Path: "/local/exec", Allow: ForControl, Scope: EachMachine, Upgrade: ExecProtocol,
		Summary: "Run a program on this machine; the connection is upgraded to " + ExecProtocol}
	LocalExecCall = Call[Exec, None]{Method: "POST", Path: "/local/exec/{unit}", Allow: ForControl, Scope: EachMachine, Upgrade: ExecProtocol,
		Summary: "Run a program in a unit of this machine; the connection is upgraded to " + ExecProtocol}
	LocalExecConfinedCall = Call[Exec, None]{Method: "POST", Path: "/local/exec-confined/{unit}", Allow: ForControl, Scope: EachMachine, Upgrade: ExecProtocol,
		Summary: "Run a program in a unit's container, if that has a user namespace; the connection is upgraded to " + ExecProtocol}
	LocalJournalCall = Call[None, None]{Method: "GET", Path: "/local/journal/{unit}", Query: "lines output since follow", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaText,
		Summary: "A unit's journal on this machine"}
	LocalEntriesCall = Call[JournalRequest, map[string]any]{Method: "POST", Path: "/local/journal", Allow: ForViewers | ForControl, Scope: EachMachine, Media: MediaLines,
		Summary: "Entries of this machine's journal"}
	LocalUsageCall = Call[None, Usage]{Method: "GET", Path: "/local/usage", Query: "units", Allow: ForControl, Scope: EachMachine,
		Summary: "CPU, memory and restarts on this machine"}
	UnitSecretsCall = Call[UnitSecretsRequest, UnitSecrets]{Method: "POST", Path: "/unit-secrets", Allow: ForMachines, Scope: ControlOnly,
		Summary: "For machines: the secrets of their units"}
	LocalRemoveVolumeCall = Call[None, None]{Method: "DELETE", Path: "/local/volumes/{volume}", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "Remove this machine's volume", Audit: "volume removed here"}
	LocalOfferVolumeCall = Call[VolumeOffer, None]{Method: "POST", Path: "/local/volumes/{volume}/offer", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "Let another machine read a volume", Audit: "volume offered to a machine"}
	LocalSurveyVolumeCall = Call[None, VolumeSurvey]{Method: "POST", Path: "/local/volumes/{volume}/survey", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "Requirements for a copy of this machine's volume"}
	LocalVolumeRoomCall = Call[VolumeRoomRequest, VolumeRoom]{Method: "POST", Path: "/local/volumes/{volume}/room", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "This machine's capacity for a copy of a volume"}
	LocalHaveVolumeCall = Call[VolumeHave, None]{Method: "POST", Path: "/local/volumes/{volume}/have", Allow: ForMachines, Scope: EachMachine,
		Summary: "For machines: resume the copy of an offered volume"}
	LocalReadVolumeCall = Call[VolumeRead, None]{Method: "POST", Path: "/local/volumes/{volume}/read", Allow: ForMachines, Scope: EachMachine, Media: "application/x-tar",
		Summary: "For machines: a volume that was offered"}
	LocalTakeVolumeCall = Call[VolumeTake, VolumeProgress]{Method: "POST", Path: "/local/volumes/{volume}/take", Allow: ForOperators | ForControl, Scope: EachMachine,
		Summary: "Copy a volume from another machine, and report the progress", Audit: "volume taken from a machine"}
	JoinCall = Call[JoinRequest, Joined]{Method: "POST", Path: "/join", Allow: ForStrangers, Scope: ControlOnly,
		Summary: "For machines: join with a token"}
	ControlCredentialsCall = Call[ControlRequest, ControlCredentials]{Method: "POST", Path: "/control-credentials", Allow: ForMachines, Scope: ControlOnly,
		Summary: "For machines that become control machines: their keys"}

	LocalVolumeLagCall = Call[None, VolumeLag]{Method: "GET", Path: "/local/datasets/{dataset}/lag", Allow: ForViewers | ForControl, Scope: EachMachine,
		Summary: "How far the standby copies of a dataset that this machine holds are behind"}

	LocalSnapshotsCall = Call[None, DatasetSnapshots]{Method: "GET", Path: "/local/datasets/{dataset}/snapshots", Allow: ForViewers | ForControl, Scope: EachMachine,
		Summary: "This machine's snapshots of a dataset"}
	LocalTakeSnapshotCall = Call[SnapshotRequest, history.Snapshot]{Method: "POST", Path: "/local/datasets/{dataset}/snapshots", Allow: ForControl, Scope: EachMachine,
		Summary: "Take a snapshot of a dataset that this machine holds"}
	LocalDeleteSnapshotCall = Call[history.Snapshot, history.Snapshot]{Method: "POST", Path: "/local/datasets/{dataset}/snapshots/delete", Allow: ForControl, Scope: EachMachine,
		Summary: "Delete one of this machine's snapshots of a dataset"}
	LocalRestoreCall = Call[VolumeRestore, VolumeRestored]{Method: "POST", Path: "/local/datasets/{dataset}/restore", Allow: ForControl, Scope: EachMachine,
		Summary: "Restore volumes of a dataset that this machine holds"}

	ImageSourcesCall = Call[ImageName, ImageSources]{Method: "POST", Path: "/images/sources", Allow: ForMachines, Scope: ControlOnly,
		Summary: "The machines from which the caller can get an image that it needs"}
	ImageNeedCall = Call[ImageNeed, None]{Method: "POST", Path: "/images/need", Allow: ForMachines, Scope: ControlOnly,
		Summary: "Check that the caller may give an image to another machine"}
	LocalImageOfferCall = Call[ImageName, ImageOffer]{Method: "POST", Path: "/local/images/offer", Allow: ForMachines, Scope: EachMachine,
		Summary: "Whether this machine has an image, or is getting it"}
	LocalImageParcelCall = Call[ImageLayers, None]{Method: "POST", Path: "/local/images/parcel", Allow: ForMachines, Scope: EachMachine, Media: MediaBinary,
		Summary: "An image of this machine, with some of its layers"}
	LocalLackingLayersCall = Call[ImageLayers, ImageLayers]{Method: "POST", Path: "/local/images/lacking", Allow: ForControl, Scope: EachMachine,
		Summary: "Those of some layers that this machine lacks"}
	LocalReceiveImageCall = Call[ImageName, None]{Method: "POST", Path: "/local/images/receive", Allow: ForControl, Scope: EachMachine, Upgrade: ExecProtocol,
		Summary: "Store a pushed image on this machine; its parcel is sent as the session's input"}

	LocalTryTrustCall = Call[TrustRules, TrustFindings]{Method: "POST", Path: "/local/image-trust", Allow: ForAdmins | ForControl, Scope: EachMachine,
		Summary: "The running units of this machine whose images these rules would refuse"}

	LocalCheckBackupCall = Call[BackupCheck, BackupChecked]{Method: "POST", Path: "/local/datasets/{dataset}/check-backup", Allow: ForControl, Scope: EachMachine,
		Summary: "Check the latest backup of a volume that this machine holds"}
	LocalBackUpCall = Call[BackupRequest, VolumeBackups]{Method: "POST", Path: "/local/datasets/{dataset}/backup", Allow: ForControl, Scope: EachMachine,
		Summary: "Back up a dataset that this machine holds"}
	LocalRestoreBackupCall = Call[BackupRestore, VolumeBackup]{Method: "POST", Path: "/local/datasets/{dataset}/restore-backup", Allow: ForControl, Scope: EachMachine,
		Summary: "Fill a volume that this machine holds from a backup"}
)
