package container

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/suggest"
	"github.com/clusterd/clusterd/unit/run"
)

// Convert makes a unit with a [Container] section from a docker or podman run
// command line, given as its words or as one string. The notes say what was
// left out and why.
//
// An error that joins *unit.SyntaxError is about the unit: it can't run as it
// is, and the text is returned with it. With any other there is no text.
func Convert(args []string) (text string, notes []string, err error) {
	if len(args) == 1 {
		if args, err = shellWords(args[0]); err != nil {
			return "", nil, fmt.Errorf("convert: %w", err)
		}
	}
	tool, args, err := runOf(args)
	if err != nil {
		return "", nil, fmt.Errorf("convert: %w", err)
	}
	c := &converter{tool: tool}
	rest := c.parse(args)
	if err := c.image(rest); err != nil {
		return "", nil, fmt.Errorf("convert: %w", err)
	}
	return c.finish("")
}

// New makes a unit that runs a command in an image; an empty command is what
// the image says. The flags are those of docker run, each in one word, such as
// --env=A=b. Errors are as for Convert.
func New(name unit.Name, image string, command []string, flags ...string) (text string, notes []string, err error) {
	c := &converter{tool: "docker"}
	if rest := c.parse(flags); len(rest) > 0 {
		return "", nil, fmt.Errorf("make %s: %q is not a flag; write it as --flag=value", name, rest[0])
	}
	if err := c.image(append([]string{image}, command...)); err != nil {
		return "", nil, fmt.Errorf("make %s: %w", name, err)
	}
	stem := strings.TrimSuffix(string(name), ".service")
	if c.name == "" && containerName(stem) {
		c.name = stem
	}
	return c.finish(name)
}

// runOf finds the arguments of run in a command line.
func runOf(args []string) (tool string, rest []string, err error) {
	for len(args) > 0 && (args[0] == "sudo" || args[0] == "$" || args[0] == "#") {
		args = args[1:]
	}
	if len(args) == 0 {
		return "", nil, errors.New("there is no command line; give one such as docker run --name web nginx")
	}
	tool, rest = path.Base(args[0]), args[1:]
	if !slices.Contains([]string{"docker", "podman", "nsrun", "nerdctl"}, tool) {
		return "", nil, fmt.Errorf("%s is not docker, podman or nsrun; begin with docker run", clip(args[0]))
	}
	if len(rest) > 0 && rest[0] == "container" {
		rest = rest[1:]
	}
	if len(rest) == 0 || rest[0] != "run" {
		return "", nil, fmt.Errorf("only %s run makes a unit; begin with that, flags after it", tool)
	}
	return tool, rest[1:], nil
}

// setting is a line of the unit.
type setting struct{ section, key, value string }

type converter struct {
	tool     string
	name     string // of the container
	settings []setting
	what     string // image, for the description
	rootfs   bool   // the image is a directory
	systemds *run.Settings
	notes    []flagNote
	errs     []error

	// pass is given what nsrun does and [Container] has no key for, and also flags with
	// a key when they come from PodmanArgs=.
	pass func(f *run.Flag, g run.Given)
}

func (c *converter) set(section, key, value string) {
	c.settings = append(c.settings, setting{section, key, value})
}

// key sets a key of [Container] that is taken literally.
func (c *converter) key(flag, key, value string) {
	quoted, err := bareQuote(literal(value))
	if err != nil {
		c.refuse(flag, err.Error(), "it has no equivalent in a unit")
		return
	}
	c.set(Section, key, quoted)
}

// word adds a word to a key of [Container] that takes words.
func (c *converter) word(key, value string) {
	c.set(Section, key, quote(literal(value)))
}

// flagNote is a remark about a flag that is not an error.
type flagNote struct{ what, advice string }

func (c *converter) note(what, advice string) { c.notes = append(c.notes, flagNote{what, advice}) }

func (c *converter) refuse(flag, why, fix string) {
	c.errs = append(c.errs, suggest.Fix(flag+": "+why, fix))
}

// parse reads flags as docker does and returns what follows them.
func (c *converter) parse(args []string) (rest []string) {
	value := func(name string) (takes, known bool) {
		takes, known = run.Value(name)
		return takes && (name != "rootfs" || c.tool == "nsrun"), known // podman's is a switch
	}
	rest, _ = run.Parse(args, false, value, func(g run.Given) error {
		c.flag(g)
		return nil // all errors are reported at the end
	})
	return rest
}

// image takes what follows the flags.
func (c *converter) image(rest []string) error {
	if len(rest) == 0 || rest[0] == "" {
		if len(c.errs) > 0 {
			return errors.Join(c.errs...)
		}
		return errors.New("no image follows the flags; write it after them")
	}
	c.what = rest[0]
	key := "Image"
	if c.rootfs {
		key = "Rootfs"
	}
	c.key("the image", key, rest[0])
	if len(rest) > 1 {
		words := make([]string, len(rest)-1)
		for i, w := range rest[1:] {
			words[i] = literal(w)
		}
		c.set(Section, "Exec", quoteAll(words))
	}
	return errors.Join(c.errs...)
}

// finish writes the unit and renders it, to see whether it can run.
func (c *converter) finish(name unit.Name) (string, []string, error) {
	c.delegateToSystemd().Finish()
	if len(c.errs) == 0 && c.name != "" {
		c.key("--name", "ContainerName", c.name)
	}
	if len(c.errs) > 0 {
		return "", nil, errors.Join(c.errs...)
	}
	text := c.text()
	if name == "" {
		name = "container.service"
		if n, err := unit.ParseName(c.name + ".service"); c.name != "" && err == nil {
			name = n
		}
	}
	var notes []string
	for _, n := range c.notes {
		notes = append(notes, n.what+": "+n.advice)
	}
	f, err := unit.Parse(string(name), []byte(text))
	if err != nil {
		return text, notes, err
	}
	r, err := Render(name, f)
	if err != nil {
		return text, notes, err
	}
	return text, append(notes, r.Notes...), nil
}

// text puts the sections together: what is run first.
func (c *converter) text() string {
	var b strings.Builder
	b.WriteString("[Unit]\nDescription=" + strings.Join(strings.Fields(strings.ReplaceAll(c.what, "%", "%%")), " ") + "\n")
	for _, s := range c.settings {
		if s.section == "Unit" {
			b.WriteString(s.key + "=" + s.value + "\n")
		}
	}
	rank := func(s setting) int {
		first := []string{"Image", "Rootfs", "ContainerName", "Entrypoint", "Exec"}
		if at := slices.Index(first, s.key); at >= 0 {
			return at
		}
		return len(first)
	}
	sorted := slices.Clone(c.settings)
	slices.SortStableFunc(sorted, func(a, b setting) int { return rank(a) - rank(b) })
	for _, section := range []string{Section, "Service", "X-Cluster"} {
		header := "\n[" + section + "]\n"
		for _, s := range sorted {
			if s.section == section {
				b.WriteString(header + s.key + "=" + s.value + "\n")
				header = ""
			}
		}
	}
	return b.String()
}

// Service returns the lines of [Service] that do what the arguments of a docker run ask
// for and nsrun leaves to systemd, such as --memory and --restart.
func Service(args []string) (lines []string, err error) {
	c := &converter{}
	c.delegateToSystemd().All(args)
	for _, s := range c.settings {
		lines = append(lines, s.key+"="+s.value)
	}
	return lines, errors.Join(c.errs...)
}

// delegateToSystemd writes what systemd does instead of docker into [Service].
func (c *converter) delegateToSystemd() *run.Settings {
	if c.systemds == nil {
		c.systemds = &run.Settings{
			Set:    func(key, value string) { c.set("Service", key, value) },
			Refuse: func(g run.Given, why, fix string) { c.refuse(g.As, clip(g.Value)+" "+why, fix) },
			Note:   c.note,
		}
	}
	return c.systemds
}

// shellWords splits a command line as a shell does. Anything that a shell would
// expand is an error: there is no shell here, and none where the unit runs.
func shellWords(text string) ([]string, error) {
	var words []string
	var word strings.Builder
	inWord := false
	quoted := byte(0)
	text = strings.TrimPrefix(strings.TrimSpace(text), "$ ") // a prompt that was copied along
	for i := 0; i < len(text); i++ {
		c := text[i]
		switch {
		case quoted == '\'' && c != '\'':
			word.WriteByte(c)
		case c == '\\':
			if i+1 == len(text) {
				return nil, fmt.Errorf("a backslash ends the line; remove it")
			}
			i++
			if text[i] == '\n' {
				continue
			}
			inWord = true
			if quoted == '"' && strings.IndexByte("\"\\$`", text[i]) < 0 {
				word.WriteByte('\\')
			}
			word.WriteByte(text[i])
		case quoted != 0 && c == quoted:
			quoted = 0
		case quoted == 0 && (c == '"' || c == '\''):
			quoted, inWord = c, true
		case c == '$' || c == '`':
			return nil, fmt.Errorf("a shell would replace %s; write its value, or put it in single quotes if it is meant for the container", clip(cutWord(text[i:])))
		case quoted == 0 && strings.IndexByte("|&;<>()", c) >= 0:
			return nil, fmt.Errorf("a shell would interpret %c; quote it, or give the docker command alone", c)
		case quoted == 0 && strings.IndexByte(" \t\r\n", c) >= 0:
			if inWord {
				words = append(words, word.String())
			}
			word.Reset()
			inWord = false
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	if quoted != 0 {
		return nil, fmt.Errorf("the quote %c is not closed; close it", quoted)
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}

func cutWord(s string) string {
	word, _, _ := strings.Cut(s, " ")
	return strings.TrimRight(word, "\"'")
}
