// Package testvalues generates the kinds of string values that caches hold, for tests and benchmarks. Each
// number gives another value, and always the same one. limits.go has the sizes and numbers at which encodings change.
package testvalues

import (
	"fmt"
	"math/rand/v2"
)

// Kind returns value i, of exactly size bytes.
type Kind func(i, size int) []byte

// JSON is a list of orders with random IDs, times, amounts and words.
func JSON(i, size int) []byte {
	return repeat(i, size, func(b []byte, r *rand.Rand) []byte {
		return fmt.Appendf(b, `{"id":%d,"status":%q,"created_at":"2026-%02d-%02dT%02d:%02d:00Z","customer":{"name":"%s","email":"%s@example.com",`+
			`"verified":%t},"total":{"amount":%d.%02d,"currency":"EUR"},"shipping":{"method":%q,"tracking_url":"https://example.com/track/%08x"},"tags":["%s"]},`,
			r.IntN(1e7), pick(r, "pending", "shipped", "delivered", "cancelled"), 1+r.IntN(12), 1+r.IntN(28), r.IntN(24), r.IntN(60), word(r), word(r),
			r.IntN(4) > 0, r.IntN(500), r.IntN(100), pick(r, "standard", "express", "pickup"), r.Uint32(), word(r))
	})
}

// HTML is a list of products with random IDs, prices and words.
func HTML(i, size int) []byte {
	return repeat(i, size, func(b []byte, r *rand.Rand) []byte {
		return fmt.Appendf(b, `<li class="product-card product-card--%s"><a class="product-card__link" href="/products/%d">%s %s</a>`+
			`<img loading="lazy" width="320" height="240" src="/media/%08x.webp"><span class="price">&euro;%d.99</span>`+
			`<p class="product-card__summary">%s %s %s</p><button type="submit" class="btn btn-primary">Add to cart</button></li>`,
			pick(r, "featured", "sale", "regular"), r.IntN(1e6), word(r), word(r), r.Uint32(), r.IntN(200), word(r), word(r), word(r))
	})
}

// Random is like encrypted data, or data that the client has compressed.
func Random(i, size int) []byte {
	return repeat(i, size, func(b []byte, r *rand.Rand) []byte { return append(b, byte(r.Uint32())) })
}

// Form returns one of many kinds that have nothing in common. Its values do not compress alone, but differ from each
// other only in every fiftieth byte.
func Form(number int) Kind {
	return func(i, size int) []byte {
		b := Random(-1-number, size)
		for n, c := range Random(i, size/50) {
			b[50*n] = c
		}
		return b
	}
}

// Listing returns a kind whose values are random rows of a table. They share a vocabulary and some rows, but no template.
func Listing(rows int) Kind {
	return func(i, size int) []byte {
		return repeat(i, size, func(b []byte, r *rand.Rand) []byte { return append(b, JSON(-1-r.IntN(rows), 200)...) })
	}
}

// Rights is a list with most of a hundred permissions. Its size depends much on how hard an encoder searches.
func Rights(i, size int) []byte {
	return repeat(i, size, func(b []byte, r *rand.Rand) []byte {
		for n := 0; n < 100 && len(b) < size; n++ {
			if r.IntN(5) < 3 {
				b = fmt.Appendf(b, `"app.%x.%s", `, uint32(n/4+1)*0x9e3779b9, [...]string{"view", "change", "add", "delete"}[n%4])
			}
		}
		return b
	})
}

func repeat(i, size int, add func([]byte, *rand.Rand) []byte) []byte {
	b, r := make([]byte, 0, size), rand.New(rand.NewPCG(uint64(i), 1))
	for len(b) < size {
		b = add(b, r)
	}
	return b[:size]
}

func pick(r *rand.Rand, choices ...string) string { return choices[r.IntN(len(choices))] }

// word returns one of 4,096 words. As in a language, a few of them are frequent.
func word(r *rand.Rand) (w []byte) {
	bits := uint64(1+r.IntN(2<<r.IntN(12))) * 0x9e3779b97f4a7c15 >> 8
	for range 2 + bits%3 {
		bits /= 80
		w = append(w, "bcdfghklmnprstvw"[bits%16], "aeiou"[bits%5])
	}
	return w
}
