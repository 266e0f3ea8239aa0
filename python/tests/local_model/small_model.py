"""Downloads a chat model that's small enough for one core, and converts it to the format of llama.cpp.

The weights are Hugging Face's SmolLM2-135M-Instruct, under the Apache 2.0 license. llama.cpp's own converter needs
PyTorch, which is far larger than the model.
"""

import json
import struct
from pathlib import Path

REPOSITORY = "HuggingFaceTB/SmolLM2-135M-Instruct"
MODEL = Path(__file__).parents[3] / "target/python/smollm2.gguf"


def download(name):
    from huggingface_hub import hf_hub_download

    return Path(hf_hub_download(REPOSITORY, name)).read_bytes()


def add_architecture(writer, config):
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_rope_dimension_count(config["hidden_size"] // config["num_attention_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])


def add_tokenizer(writer, config, tokenizer):
    from gguf import TokenType

    numbers, merges = tokenizer["model"]["vocab"], tokenizer["model"]["merges"]
    tokens = sorted(numbers, key=numbers.get)
    special = {token["content"] for token in tokenizer["added_tokens"]}

    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([TokenType.CONTROL if token in special else TokenType.NORMAL for token in tokens])
    writer.add_token_merges([merge if isinstance(merge, str) else " ".join(merge) for merge in merges])
    writer.add_bos_token_id(config["bos_token_id"])
    writer.add_eos_token_id(config["eos_token_id"])
    writer.add_add_bos_token(False)


def read_tensors(safetensors):
    """Yields the name and the weights of each tensor. numpy has no bfloat16, but that's the top half of a float32."""
    import numpy

    [header_size] = struct.unpack("<Q", safetensors[:8])
    header = json.loads(safetensors[8 : 8 + header_size])
    header.pop("__metadata__", None)

    for name, tensor in header.items():
        start, end = tensor["data_offsets"]
        halves = numpy.frombuffer(safetensors, "<u2", (end - start) // 2, 8 + header_size + start)
        yield name, (halves.astype("<u4") << 16).view("<f4").reshape(tensor["shape"])


def add_tensors(writer, config, safetensors):
    import gguf

    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    rotated_heads = {"q_proj": config["num_attention_heads"], "k_proj": config["num_key_value_heads"]}
    eight_bits = gguf.GGMLQuantizationType.Q8_0

    for original_name, weights in read_tensors(safetensors):
        # llama.cpp expects the two halves of each of these heads to be interleaved.
        if heads := rotated_heads.get(original_name.split(".")[-2]):
            weights = weights.reshape(heads, 2, -1, weights.shape[1]).swapaxes(1, 2).reshape(weights.shape)

        name = names.get_name(original_name, try_suffixes=(".weight",))
        if weights.ndim == 1:
            writer.add_tensor(name, weights)
        else:
            writer.add_tensor(name, gguf.quantize(weights, eight_bits), raw_dtype=eight_bits)


def convert():
    from gguf import GGUFWriter

    unfinished = MODEL.with_suffix(".part")
    writer = GGUFWriter(unfinished, "llama")
    config = json.loads(download("config.json"))
    add_architecture(writer, config)
    add_tokenizer(writer, config, json.loads(download("tokenizer.json")))
    add_tensors(writer, config, download("model.safetensors"))

    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()
    unfinished.rename(MODEL)


if __name__ == "__main__" and not MODEL.exists():
    convert()
