// Package filetree walks a tree of files and packs it as tar, for volumes and for the client.
//
// [Walk] and [WalkLive] find the files, and a [Packer] makes an entry of each. The caller chooses
// the files, and may edit their headers. All but WalkLive also works on macOS.
//
// Unpacking is left to the receivers, which trust an archive to different degrees.
package filetree
