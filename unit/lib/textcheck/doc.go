// Package textcheck explains why a text that looks right can't be read: it has typographic
// characters that were pasted from a web page or a word processor. It imports almost nothing, to
// keep nsrun's start fast.
package textcheck
