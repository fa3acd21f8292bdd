// Package smallfile reads files that are meant to be small: configuration, certificates,
// keys and passphrases. A wrong path, such as a device or a disk image, is refused instead
// of filling the memory.
package smallfile
