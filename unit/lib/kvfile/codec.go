package kvfile

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"
)

// Codec writes or reads the fields of a format. The format is a function that calls [Text],
// [List] or their like for each field: [Encode] runs it once, and [Decode] once
// for each line. Zero values are not written.
type Codec struct {
	out  Writer
	line Line // what is being read; without a name, the Codec writes
	err  error
}

// Encode returns a file with the fields of format, in their order.
func Encode(format func(*Codec)) []byte {
	var c Codec
	format(&c)
	return c.out.Bytes()
}

// Decode reads a file into the fields of format, and skips the lines of later releases.
func Decode(data []byte, format func(*Codec)) error {
	var c Codec
	return Read(data, func(l Line) error {
		c.line = l
		format(&c)
		return c.err
	})
}

// Writing reports whether the Codec encodes.
func (c *Codec) Writing() bool { return c.line.Name == "" }

// Text is a string.
func Text[T ~string](c *Codec, name string, v *T) {
	if c.line.Name == name {
		*v = T(c.line.Text())
	} else if c.Writing() && *v != "" {
		c.out.Put(name, string(*v))
	}
}

// List is a line of strings.
func List(c *Codec, name string, v *[]string) {
	if c.line.Name == name {
		*v = c.line.Values
	} else if c.Writing() {
		c.out.Put(name, *v...)
	}
}

// Flag is true if its line is there.
func Flag(c *Codec, name string, v *bool) {
	if c.line.Name == name {
		*v = true
	} else if c.Writing() && *v {
		c.out.Put(name, "yes")
	}
}

// Int is a decimal number.
func Int[T ~int | ~int64](c *Codec, name string, v *T) {
	if c.line.Name == name {
		n, err := strconv.ParseInt(c.line.Text(), 10, 64)
		*v, c.err = T(n), named(name, err)
	} else if c.Writing() && *v != 0 {
		c.out.Put(name, strconv.FormatInt(int64(*v), 10))
	}
}

// Time is a moment, to the nanosecond.
func Time(c *Codec, name string, v *time.Time) {
	if c.line.Name == name {
		t, err := time.Parse(time.RFC3339Nano, c.line.Text())
		*v, c.err = t, named(name, err)
	} else if c.Writing() && !v.IsZero() {
		c.out.Put(name, v.UTC().Format(time.RFC3339Nano))
	}
}

func named(name string, err error) error {
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// Parsed is a value that prints itself. It is written also when it is zero.
func Parsed[T fmt.Stringer](c *Codec, name string, v *T, parse func(string) (T, error)) {
	if c.line.Name == name {
		*v, c.err = parse(c.line.Text())
	} else if c.Writing() {
		c.out.Put(name, (*v).String())
	}
}

// Each is a slice with a line for each element.
func Each[T any](c *Codec, name string, v *[]T, encode func(T) []string, decode func(Line) (T, error)) {
	if c.line.Name == name {
		var element T
		element, c.err = decode(c.line)
		*v = append(*v, element)
	} else if c.Writing() {
		for _, element := range *v {
			c.out.Put(name, encode(element)...)
		}
	}
}

// Map has a line for each key, in their order.
func Map(c *Codec, name string, v *map[string]string) {
	if c.line.Name == name {
		if *v == nil {
			*v = map[string]string{}
		}
		(*v)[c.line.Text()] = c.line.Values[len(c.line.Values)-1]
	} else if c.Writing() {
		for _, key := range slices.Sorted(maps.Keys(*v)) {
			c.out.Put(name, key, (*v)[key])
		}
	}
}

// Custom is a line with code of its own. It is left out if encode returns no values.
func Custom(c *Codec, name string, encode func() []string, decode func(Line) error) {
	if c.line.Name == name {
		c.err = decode(c.line)
	} else if c.Writing() {
		c.out.Put(name, encode()...)
	}
}
