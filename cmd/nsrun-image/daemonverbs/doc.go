// Package daemonverbs has the verbs that nsrun-image runs for clusterd, whose sandbox can't write
// the image store or open the files of layers. They are not for users, and may change.
package daemonverbs
