package option

// Spec describes a key.
type Spec struct {
	Name    string
	Syntax  Syntax
	Restart Restart
	Example string // a value, without the key
	Help    string // for the manual: whole sentences in Markdown, on one line
}

// Syntax says which words a key accepts: one of the first three constants, with or without Literal.
type Syntax uint8

const (
	List       Syntax = 1 << iota // any number of words; lines add up
	OneWord                       // exactly one word on each line
	WholeValue                    // the value as it stands, neither split nor expanded
	Literal                       // a percent sign begins no specifier
)

// Restart says whether a key counts on the unit's machine, so that a change restarts the unit.
// Zero is not valid.
type Restart uint8

const (
	NoRestart       Restart = iota + 1 // only the engine or clusterctl reads the key
	Restarts                           // the machine acts on the key
	RestartsTimer                      // it does so for timers only
	RestartsAtFirst                    // the machine acts only on whether the key is set
	RestartsAtTwo                      // it acts on whether the key is set, and on whether its number is above 1
)

// Word is one word of a value, with its specifiers expanded.
type Word struct {
	Text string
	Unit string // the unit's full name
}

// Key is a key whose value has the type T.
type Key[T any] struct {
	spec  Spec
	parse func(T, Word) (T, error)
}

// New declares a key; see [Spec] for the parameters. parse gets the value so far and the next
// word, and returns the new value. The value is zero at first, and after an empty assignment.
func New[T any](name string, syntax Syntax, restart Restart, example, help string, parse func(T, Word) (T, error)) Key[T] {
	return Key[T]{Spec{name, syntax, restart, example, help}, parse}
}

// Spec returns the description of the key.
func (k Key[T]) Spec() Spec { return k.spec }

// Parse adds a word to the value so far.
func (k Key[T]) Parse(value T, w Word) (T, error) { return k.parse(value, w) }
