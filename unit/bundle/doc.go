// Package bundle keeps with a unit's text the files that are next to it and that it
// names, such as EnvironmentFile=./app.env.
//
// [Append] adds a comment to the end of the text, with a line for each of them: mode,
// hash of the content, and path. So the hash of the text covers them, and a machine that
// compares, keeps or restores a text does so for its files, too; systemd sees
// a comment. [Cut] takes the two apart again. The contents
// are stored as unit files are, by their hash. A program is listed too, but its content is a
// pushed image; see [Programs].
//
// The package is pure: clusterctl reads the files, the agent writes them below [Dir].
package bundle
