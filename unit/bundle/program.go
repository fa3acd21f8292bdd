package bundle

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// A program, or a working directory, is too large for the registry. It travels as a pushed image
// with one layer, and its line in the list of files names that image by its digest.

// How much may travel as the programs of one unit.
const (
	ProgramBytesMax = 1 << 30
	ProgramCountMax = 100_000 // files, directories and links
)

// ProgramRegistry begins the names of the images of programs. No host can have this name.
const ProgramRegistry = "program.invalid"

// ProgramsDir is where machines keep programs, in a directory for each image. Unlike [Dir], it is
// open to all users, because a service may run as any of them.
const ProgramsDir = "/var/lib/clusterd-programs"

// AnyArch is the architecture of a script, which runs on every machine.
const AnyArch = "any"

// digestMark separates an image's name from the hexadecimal digits of its digest.
const digestMark = "@sha256:"

// IsProgramImage says whether an image, named in normal form, carries a program.
func IsProgramImage(name string) bool { return strings.HasPrefix(name, ProgramRegistry+"/") }

// IsProgram says whether the file is a program or a working directory.
func (f File) IsProgram() bool { return f.Image != "" }

// ID is the digest of a program's image, without the name of its algorithm.
func (f File) ID() string {
	_, id, _ := strings.Cut(f.Image, digestMark)
	return id
}

// Root is the directory on a machine in which a program has its Path.
func (f File) Root() string { return path.Join(ProgramsDir, f.ID()) }

// Contains says whether a path from the unit file's directory is the file, or is below it.
func (f File) Contains(name string) bool {
	return f.Path == "." || name == f.Path || strings.HasPrefix(name, f.Path+"/")
}

// Programs returns the programs that travel with a text.
func Programs(text []byte) []File {
	if !bytes.Contains(text, []byte(prefix+ProgramRegistry)) {
		return nil
	}
	_, files := Cut(text)
	return slices.DeleteFunc(files, func(f File) bool { return !f.IsProgram() })
}

// ProgramImages returns the images of a text's programs, with their digests.
func ProgramImages(text []byte) (images []string) {
	for _, f := range Programs(text) {
		images = append(images, f.Image)
	}
	return images
}

// WithArchitecture adds to a unit's options that its machine must be able to run its binaries. The
// unit's own MachineMetadata=arch= must hold, too.
func WithArchitecture(o unit.Options, text []byte) unit.Options {
	for _, f := range Programs(text) {
		if f.Arch != AnyArch {
			needs := unit.Requirement{Key: "arch", Op: unit.In, Values: []string{f.Arch}}
			o.Requirements = append(slices.Clip(o.Requirements), needs)
			break // clusterctl refuses binaries of two architectures
		}
	}
	return o
}

// isProgramLine says whether the first two words of a line are valid for a program.
func isProgramLine(image, arch string) bool {
	const alphanumeric = "0123456789abcdefghijklmnopqrstuvwxyz"
	name, id, _ := strings.Cut(strings.TrimPrefix(image, ProgramRegistry+"/"), digestMark)
	isWord := func(s string) bool { return s != "" && strings.Trim(s, alphanumeric) == "" }
	return isWord(name) && isWord(arch) && isHash(id)
}
