package container

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/run/shell"
)

// A command such as docker run names its image by a tag, but machines know a pushed image only by
// its digest. So systemd gets the text with the version's digest after each such name. A comment at
// the end says where the digests were inserted, so that [Source] can take them out again.

// mention is a place where a command runs or pulls an image.
type mention struct {
	image string // with its specifiers expanded
	end   int    // the offset after the name
	local bool   // the command has --pull=never
}

// CommandImages returns the images that the commands of a file run or pull by a tag, also inside
// sh -c. [LoadPinned] pins them. An image that is only used with --pull=never is left to the machine.
func CommandImages(name unit.Name, src []byte) (images []string) {
	for _, m := range mentions(name, src) {
		if !m.local {
			images = append(images, m.image)
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// mentions are in the order of the text.
func mentions(name unit.Name, src []byte) (all []mention) {
	isNamed := func(program string) bool { return bytes.Contains(src, []byte(program)) }
	if !slices.ContainsFunc(shell.Runtimes(), isNamed) {
		return nil
	}
	for _, l := range lines(src) {
		if l.section != "Service" || !slices.Contains(commandKeys, l.key()) {
			continue
		}
		for _, command := range shell.Commands(locatedValue(src, l)) {
			written, local := imageArgument(command)
			image, err := name.Expand(written.Text)
			if err != nil || IsQuadlet(image) {
				continue
			}
			if ref, err := run.ParseImage(image); err == nil && ref.Digest == "" {
				all = append(all, mention{image, written.Ends[len(written.Ends)-1], local})
			}
		}
	}
	slices.SortFunc(all, func(a, b mention) int { return a.end - b.end })
	return all
}

// imageArgument returns the word that names the image of a command; it is empty if there is none.
// The runtime may follow a wrapper, such as exec, env or timeout.
func imageArgument(command []shell.Located) (image shell.Located, local bool) {
	at := slices.IndexFunc(command, func(w shell.Located) bool { return shell.IsRuntime(w.Program()) })
	if at < 0 || slices.Contains([]string{"echo", "logger", "printf", "ssh"}, command[0].Program()) {
		return shell.Located{}, false
	}
	var args []string
	for _, w := range command[at+1:] {
		args = append(args, w.Text)
	}
	precedesVerb := func(arg string) bool { return strings.HasPrefix(arg, "-") || arg == "container" || arg == "image" }
	for len(args) > 0 && precedesVerb(args[0]) {
		args = args[1:]
	}
	if len(args) == 0 || !slices.Contains([]string{"create", "pull", "run"}, args[0]) {
		return shell.Located{}, false
	}
	isPull := args[0] == "pull"
	takesValue := func(flag string) (takes, known bool) {
		if isPull {
			return flag == "platform" || flag == "authfile" || flag == "creds", true
		}
		takes, known = run.Value(flag)
		return takes || !known && len(flag) > 1, known
	}
	for followsVariable := false; ; followsVariable = true {
		args, _ = run.Parse(args[1:], false, takesValue, func(g run.Given) error { // the unit's check reports errors
			local = local || g.As == "--pull" && g.Value == "never"
			return nil
		})
		switch {
		case len(args) == 0:
			return shell.Located{}, false
		case strings.HasPrefix(args[0], "$"): // it may hold flags
		case followsVariable && !strings.Contains(args[0], ":"): // the variable may have been the image
			return shell.Located{}, false
		default:
			return command[len(command)-len(args)], local
		}
	}
}

// pinsHeader begins the last line of a text with pinned commands. Ranges of bytes follow it.
// Later releases read it on machines, so it is never reworded.
const pinsHeader = "\n# clusterd has inserted the digests of images at these bytes:"

// pinCommands gives their digests to the images of the commands in src, the user's file.
func (l *Loaded) pinCommands(name unit.Name, src []byte, digests map[string]string) (err error) {
	pins := map[string]string{}
	if len(digests) > 0 {
		for _, image := range CommandImages(name, src) {
			// Image= gets a digest for a public image too, and commands go on pulling that by its tag.
			if digest := digests[image]; digest != "" && !slices.Contains(l.Images, image+"@"+digest) {
				pins[image] = "@" + digest
				l.Images = append(l.Images, image+"@"+digest)
			}
		}
	}
	// A user's file that ends like a pinned one gets a note too, or Source would cut it.
	if _, looksPinned := withoutPins(l.Text); len(pins) == 0 && !looksPinned {
		return nil
	}
	var text []byte
	note := pinsHeader
	from := 0
	for _, m := range mentions(name, l.Text) {
		if pin := pins[m.image]; pin != "" {
			text = append(text, l.Text[from:m.end]...)
			note += fmt.Sprintf(" %d-%d", len(text), len(text)+len(pin))
			text = append(text, pin...)
			from = m.end
		}
	}
	l.Text = slices.Concat(text, l.Text[from:], []byte(note+"\n"))
	l.File, err = unit.Parse(string(name), l.Text)
	return err
}

// withoutPins undoes pinCommands. It returns any other text as it is, and false.
func withoutPins(text []byte) ([]byte, bool) {
	end := bytes.LastIndex(text, []byte(pinsHeader))
	if end < 0 {
		return text, false
	}
	var plain []byte
	from := 0
	for field := range strings.FieldsSeq(string(text[end+len(pinsHeader):])) {
		first, last, _ := strings.Cut(field, "-")
		start, _ := strconv.Atoi(first) // zero fails the check below
		stop, _ := strconv.Atoi(last)
		if isInOrder := from < start && start < stop && stop <= end; !isInOrder {
			return text, false
		}
		plain = append(plain, text[from:start]...)
		from = stop
	}
	return append(plain, text[from:end]...), true
}
