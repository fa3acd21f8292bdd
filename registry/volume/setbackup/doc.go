// Package setbackup makes one backup of the volumes of a set, which may have several primaries.
//
// Primaries keep their own schedules. One whose backup is due asks a control machine with [BeginCall],
// and clusterctl volume backup leads there, too. That machine runs a [Round] of three calls, each to
// all primaries at once:
//
//  1. [LocalOfferCall] learns which volumes have data. It also reserves the primary: of several rounds
//     that begin together, as at midnight, only the one that has reserved the first primary goes on.
//  2. [LocalTakeCall] has the snapshots taken, and gives them all the same [Mark].
//  3. [LocalSendCall] lets the primaries send them.
//
// A primary that fails a step holds up no other, but the mark still names its volumes. So the
// repositories alone show whether a backup is complete, also to a new cluster. Nothing is stored in
// the registry: if the control machine dies, the primaries send their snapshots after [RoundMax].
//
// Which datasets take part is left to the server, and the choice of a backup to package restoreplan.
package setbackup
