// Package arch tests rules that apply to the whole source tree: the imports of each directory, the purity of the core,
// and the links and generated tables in the documentation.
package arch
