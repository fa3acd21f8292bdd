// Package rename changes the texts of a directory's units before they are sent, so that one
// directory can run several times.
//
// [As] puts the name of a set before every name that the directory defines, and makes the
// references follow. What it can't rename safely is an error. [Images] replaces images.
//
// Both are pure, and keep the number of every line. The cluster gets ordinary units; package
// scope has the little that machines know of the renaming.
package rename
