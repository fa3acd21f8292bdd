package calls

import "github.com/clusterd/clusterd/registry/api"

//lint:file-ignore SA1019 Package api deprecates these names for its users; clusterd gets them here.

// The calls between machines that were released in package api.
var (
	ControlCredentialsCall     = api.ControlCredentialsCall
	ImageNeedCall              = api.ImageNeedCall
	ImageSourcesCall           = api.ImageSourcesCall
	JoinCall                   = api.JoinCall
	LocalBackUpCall            = api.LocalBackUpCall
	LocalCheckBackupCall       = api.LocalCheckBackupCall
	LocalCheckVolumeImportCall = api.LocalCheckVolumeImportCall
	LocalDeleteSnapshotCall    = api.LocalDeleteSnapshotCall
	LocalEntriesCall           = api.LocalEntriesCall
	LocalExecCall              = api.LocalExecCall
	LocalExecConfinedCall      = api.LocalExecConfinedCall
	LocalExecOnCall            = api.LocalExecOnCall
	LocalExportVolumeCall      = api.LocalExportVolumeCall
	LocalHaveVolumeCall        = api.LocalHaveVolumeCall
	LocalImageOfferCall        = api.LocalImageOfferCall
	LocalImageParcelCall       = api.LocalImageParcelCall
	LocalImportVolumeCall      = api.LocalImportVolumeCall
	LocalJournalCall           = api.LocalJournalCall
	LocalLackingLayersCall     = api.LocalLackingLayersCall
	LocalLookCall              = api.LocalLookCall
	LocalNewestCall            = api.LocalNewestCall
	LocalOfferVolumeCall       = api.LocalOfferVolumeCall
	LocalOrderCall             = api.LocalOrderCall
	LocalReadVolumeCall        = api.LocalReadVolumeCall
	LocalRemoveVolumeCall      = api.LocalRemoveVolumeCall
	LocalRestoreBackupCall     = api.LocalRestoreBackupCall
	LocalRestoreCall           = api.LocalRestoreCall
	LocalSnapshotsCall         = api.LocalSnapshotsCall
	LocalStatusCall            = api.LocalStatusCall
	LocalSurveyVolumeCall      = api.LocalSurveyVolumeCall
	LocalTakeSnapshotCall      = api.LocalTakeSnapshotCall
	LocalTakeVolumeCall        = api.LocalTakeVolumeCall
	LocalTextCall              = api.LocalTextCall
	LocalTryTrustCall          = api.LocalTryTrustCall
	LocalUsageCall             = api.LocalUsageCall
	LocalVerifyCall            = api.LocalVerifyCall
	LocalVolumeLagCall         = api.LocalVolumeLagCall
	LocalVolumeRoomCall        = api.LocalVolumeRoomCall
	UnitSecretsCall            = api.UnitSecretsCall
)

// The client's methods for these calls. Their first argument is the client.
var (
	ControlCredentials = (*api.Client).ControlCredentials
	Join               = (*api.Client).Join
	LocalEntries       = (*api.Client).LocalEntries
	LocalExec          = (*api.Client).LocalExec
	LocalHaveVolume    = (*api.Client).LocalHaveVolume
	LocalJournal       = (*api.Client).LocalJournal
	LocalNewest        = (*api.Client).LocalNewest
	LocalOfferVolume   = (*api.Client).LocalOfferVolume
	LocalOrder         = (*api.Client).LocalOrder
	LocalReadVolume    = (*api.Client).LocalReadVolume
	LocalRemoveVolume  = (*api.Client).LocalRemoveVolume
	LocalStatus        = (*api.Client).LocalStatus
	LocalSurveyVolume  = (*api.Client).LocalSurveyVolume
	LocalTakeVolume    = (*api.Client).LocalTakeVolume
	LocalText          = (*api.Client).LocalText
	LocalUsage         = (*api.Client).LocalUsage
	LocalVerify        = (*api.Client).LocalVerify
	LocalVolumeRoom    = (*api.Client).LocalVolumeRoom
	UnitSecrets        = (*api.Client).UnitSecrets
)

// The server's side of the protocol.
var (
	ClipReason = api.ClipReason
	Dialer     = api.Dialer
	ImagesSize = api.ImagesSize
	NewSession = api.NewSession
	NoteLine   = api.NoteLine
	ReasonOf   = api.ReasonOf
	TooLarge   = api.TooLarge
)

type (
	ImageAsker = api.ImageAsker
	TrustTrier = api.TrustTrier
)
