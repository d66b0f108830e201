package json

import (
	"fmt"
	"testing"
)

func BenchmarkParse(b *testing.B) {
	text := []byte(`{"id":12345,"name":"Ann Example","active":true,"items":[null`)
	for i := 0; len(text) < 1000; i++ {
		text = fmt.Appendf(text, `,{"sku":"A-%d","title":"A thing with a name %d","price":19.99,"qty":%d,"tags":["x","yz"]}`, i, i, i)
	}
	text = append(text, "]}"...)
	p := parser{limit: maxStoredDepth}
	b.SetBytes(int64(len(text)))
	b.ReportAllocs()
	for b.Loop() {
		p.parse(text)
	}
}
