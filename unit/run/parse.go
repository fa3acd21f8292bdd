package run

import "strings"

// Given is a flag as it is written on a command line.
type Given struct {
	As    string // how it was written, without its value: --name, or -n
	Name  string // the same without dashes
	Value string
	Has   bool // there was a value; of a switch it is what followed an =
}

// Parse reads flags as docker does: --name=value, --name value, -n value, -nvalue,
// -it, and the long ones with a single dash as docker had them once (-rm, -name x).
// It ends at the first argument that is not a flag, or at --, and returns the rest:
// what follows an image belongs to the program. With mixed, flags may come among
// the arguments, too.
//
// value says whether there is a flag of that name, a long one or a letter, and
// whether it takes a value. handle is given each flag, including unknown ones, and stops the
// parsing by returning an error. A flag at the end whose value is missing has none.
func Parse(args []string, mixed bool, value func(name string) (takes, known bool), handle func(Given) error) (rest []string, err error) {
	for len(args) > 0 {
		arg := args[0]
		switch {
		case arg == "--":
			return append(rest, args[1:]...), nil
		case len(arg) < 2 || arg[0] != '-':
			if !mixed {
				return args, nil
			}
			rest, args = append(rest, arg), args[1:]
			continue
		}
		args = args[1:]
		name, text, has := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		takes, known := value(name)
		if arg[1] == '-' || known && len(name) > 1 {
			g := Given{As: "--" + name, Name: name, Value: text, Has: has}
			if takes {
				args = g.next(args)
			}
			err = handle(g)
		} else {
			args, err = letters(arg[1:], args, value, handle)
		}
		if err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// letters reads flags of one letter each, as in -dit or -p80:80.
func letters(all string, args []string, value func(string) (takes, known bool), handle func(Given) error) ([]string, error) {
	for i := range len(all) {
		g := Given{As: "-" + all[i:i+1], Name: all[i : i+1]}
		takes, known := value(g.Name)
		if takes {
			g.Value = strings.TrimPrefix(all[i+1:], "=")
			g.Has = g.Value != ""
			args = g.next(args)
		}
		if !known && len(all) > 2 && i == 0 {
			g.Name = all // a long one that lacks a dash, perhaps: -naem
		}
		if err := handle(g); err != nil || takes || !known {
			return args, err
		}
	}
	return args, nil
}

// next gives a flag the next argument, unless it has a value.
func (g *Given) next(args []string) []string {
	if g.Has || len(args) == 0 {
		return args
	}
	g.Value, g.Has = args[0], true
	return args[1:]
}

// Value is for [Parse], with the flags of run.
func Value(name string) (takes, known bool) {
	f := Find(name)
	return f != nil && f.Value != "", f != nil
}
