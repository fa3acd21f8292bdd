// Command nsrun-image brings container images to this machine and looks after
// them: what nsrun needs a network or an archive reader for, kept
// out of nsrun so that nsrun starts quickly. nsrun calls it; people may, too.
package main
