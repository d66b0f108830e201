"""Answers each line "ef" with hnswlib's CPU microseconds per query, and the ten results of each query."""
import gzip, json, sys, time
import hnswlib, numpy

folder, metric, documents, queries = sys.argv[1:]

def read(name, count):
    pixels = numpy.frombuffer(gzip.open(f"{folder}/{name}-images-idx3-ubyte.gz").read(), numpy.uint8, offset=16)
    return pixels.reshape(-1, 784)[:int(count)].astype(numpy.float32)

documents, queries = read("train", documents), read("t10k", queries)
index = hnswlib.Index(metric.lower(), 784)
index.init_index(len(documents), M=16, ef_construction=200)
index.set_num_threads(1)
index.add_items(documents)
for line in sys.stdin:
    index.set_ef(int(line))
    start = time.process_time()
    for _ in range(10):
        found, _ = index.knn_query(queries, 10)
    micros = (time.process_time() - start) * 1e6 / (10 * len(queries))
    print(json.dumps({"Micros": micros, "Found": found.astype(str).tolist()}), flush=True)
