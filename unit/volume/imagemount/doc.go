// Package imagemount relates a unit's mounts to the paths that its image declares with VOLUME.
//
// [UsageOf] says at which paths a unit mounts something. Any other VOLUME gets a volume of package
// implicit, which Copies= and Backup= cover only once the unit's text names it. So clusterctl names it
// with [Add], and [Cut] gives the user's own text back. Placement, replication and backups then need
// no knowledge of images.
package imagemount
